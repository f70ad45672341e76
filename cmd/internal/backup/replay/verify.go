package replay

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"troupe/cmd/internal/backup/continuous"
)

// Verification is the result of verifying a chain.
type Verification struct {
	// Faults are the ObjectErrors that were found, without duplicates.
	Faults []error
	// Compared counts the base backups that were found equal to the result of a replay from an earlier base backup.
	Compared int
	// Last is the last restore point that a replay has reached and checked against a header, or zero.
	Last continuous.RestorePoint
}

// LacksKey reports whether there is at least one fault, and every fault is an object that the given keys cannot
// decrypt.
func (v *Verification) LacksKey() bool {
	return len(v.Faults) > 0 && !slices.ContainsFunc(v.Faults, func(err error) bool { return !lacksKey(err) })
}

// Advice returns a sentence for the user about what can still be restored from the chain.
func (v *Verification) Advice(chain string) string {
	switch {
	case v.Last.Index != 0:
		return lastRestorePoint(chain, v.Last)
	case slices.ContainsFunc(v.Faults, lacksKey):
		return keyAdvice
	}
	return "nothing of it can be restored"
}

// note adds err to v.Faults and returns nil if err is an ObjectError. It returns any other error unchanged.
func (v *Verification) note(err error) error {
	fault, ok := errors.AsType[*continuous.ObjectError](err)
	if !ok {
		return err
	}
	if !slices.ContainsFunc(v.Faults, func(known error) bool { return known.Error() == fault.Error() }) {
		v.Faults = append(v.Faults, fault)
	}
	return nil
}

// Verify checks the parts of a chain that can be restored (Chain.Spans). A chain is one unbroken series of base backups
// and log segments. Verify replays from each base backup to the next, and compares the result with that next base
// backup. It uses a temporary database at path, and removes it afterwards.
//
// Faults in the backup are listed in the Verification. An error means that Verify could not finish.
func (r Replayer) Verify(ctx context.Context, chain *continuous.Chain, path string) (Verification, error) {
	v := verification{Replayer: r, Faults: slices.Clone(chain.Faults), path: path}
	for _, s := range spansOf([]*continuous.Chain{chain}) {
		known := len(v.Faults)
		if err := v.span(ctx, s); err != nil {
			return v.Verification, err
		}
		// A replay stops at its first fault. Read all the span's segments to find any further faults.
		if found := v.Faults[known:]; len(found) > 0 && !slices.ContainsFunc(found, lacksKey) {
			if err := v.segments(ctx, s); err != nil {
				return v.Verification, err
			}
		}
	}
	return v.Verification, nil
}

type verification struct {
	Replayer
	Verification
	path string
}

func (v *verification) span(ctx context.Context, s span) error {
	var sound *continuous.Header // the last base backup that could be opened
	var replayed *Digest         // the digest after the replay up to the next base backup
	for i, base := range s.Bases {
		var next Target
		if i+1 < len(s.Bases) {
			next.Index = s.Bases[i+1].Base.At.Index
		}
		store, err := v.open(ctx, base, v.path, 0)
		if continuous.Unusable(err) && !lacksKey(err) && sound != nil {
			_ = v.note(err) // note returns nil for an ObjectError
			base, replayed = sound, nil
			store, err = v.open(ctx, base, v.path, 0)
		}
		if err == nil {
			sound = base
			from := start{s.untilIdleBase(base, i+1), base}
			replayed, err = v.interval(ctx, v.newPlayback(store, from, next), replayed)
			if err := discard(store, v.path); err != nil {
				return err
			}
		} else {
			replayed = nil
		}
		if err := v.note(err); err != nil {
			return err
		}
	}
	return nil
}

// untilIdleBase returns s, a range of base backups and log segments, cut off at the base backup s.Bases[next], if that
// has the same raft index as the base backup from. Otherwise it returns s unchanged.
//
// A replay stops only when it reads an entry beyond its target, and an idle cluster's segments have no entries. Without
// the cut, the replay from each base backup of an idle cluster would read all later segments.
func (s span) untilIdleBase(from *continuous.Header, next int) span {
	if next < len(s.Bases) && s.Bases[next].Base.At.Index == from.Base.At.Index {
		s.Span = new(*s.Span)
		s.Last = max(s.Bases[next].Base.Segment, from.Base.Segment)
		s.To = from.Base.At
	}
	return s
}

// interval verifies one base backup, which the replay r starts from, and the log segments up to the next base backup.
// If replayed is not nil, it is the Digest (checksums) of the database that the previous replay produced, and interval
// compares the base backup with it. interval then runs r, and returns the Digest of the resulting database. It returns
// a nil Digest if r has no next base backup as its target.
func (v *verification) interval(ctx context.Context, r *playback, replayed *Digest) (*Digest, error) {
	if replayed != nil {
		own, err := r.store.Digest(ctx)
		if err != nil {
			return nil, err
		}
		if own == *replayed {
			v.Compared++
		} else {
			v.Faults = append(v.Faults, &continuous.ObjectError{Name: r.from.base.Name,
				Err: fmt.Errorf("differs from the replay of the log before it: it has %+v, the replay %+v", own, *replayed)})
		}
	}
	err := r.replay(ctx, v.phase("Replaying"))
	if r.checked.Index >= v.Last.Index {
		v.Last = r.checked
	}
	if err != nil {
		return nil, err
	}
	if r.target.Latest() {
		return nil, r.store.Stop()
	}
	digest, err := r.store.Digest(ctx)
	if err != nil {
		return nil, err
	}
	return &digest, nil
}

// segments reads and checks all segments of a span. It records each fault, and continues with the next segment.
func (v *verification) segments(ctx context.Context, s span) error {
	for n := s.Bases[0].Base.Segment + 1; n <= s.Last; n++ {
		h, err := v.Backup.SegmentHeader(ctx, s.chain.Name, n)
		if err == nil {
			before := &continuous.Header{Name: h.Name, Series: s.chain.Series, Base: &continuous.Base{
				At: continuous.RestorePoint{Index: h.Segment.After}, Segment: n - 1, SegmentChecksum: h.Previous,
			}}
			for _, err = range v.Backup.Segments(ctx, before, s.Last) {
				if err == nil {
					n++
				}
			}
		}
		if err := v.note(err); err != nil {
			return err
		}
	}
	return nil
}
