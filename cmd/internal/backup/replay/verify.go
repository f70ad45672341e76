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
	// Faults are the ObjectErrors, without repetition.
	Faults []error
	// Compared counts the bases that equal the replay from an earlier one.
	Compared int
	// Last is the last moment that a replay has reached and confirmed, or zero.
	Last continuous.RestorePoint
}

// LacksKey reports whether there are faults, and all are objects that the given keys do not open.
func (v *Verification) LacksKey() bool {
	return len(v.Faults) > 0 && !slices.ContainsFunc(v.Faults, func(err error) bool { return !lacksKey(err) })
}

// Advice says what can be restored of the chain.
func (v *Verification) Advice(chain string) string {
	switch {
	case v.Last.Index != 0:
		return lastRestorePoint(chain, v.Last)
	case slices.ContainsFunc(v.Faults, lacksKey):
		return keyAdvice
	}
	return "nothing of it can be restored"
}

// note records an ObjectError, and returns any other error.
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

// Verify reads every object of a chain's spans, replays from each base to the next and compares the two. It removes
// the database at path. An error means that it could not finish.
func (r Replayer) Verify(ctx context.Context, chain *continuous.Chain, path string) (Verification, error) {
	v := verification{Replayer: r, Faults: slices.Clone(chain.Faults), path: path}
	for _, s := range spansOf([]*continuous.Chain{chain}) {
		known := len(v.Faults)
		if err := v.span(ctx, s); err != nil {
			return v.Verification, err
		}
		// A replay ends at its first fault, and there may be more.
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
	var sound *continuous.Header // the last base that could be opened
	var replayed *Digest         // of the replay up to the next base
	for i, base := range s.Bases {
		var next Target
		if i+1 < len(s.Bases) {
			next.Index = s.Bases[i+1].Base.At.Index
		}
		store, err := v.open(ctx, base, v.path, 0)
		if continuous.Unusable(err) && !lacksKey(err) && sound != nil {
			_ = v.note(err) // an ObjectError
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

// untilIdleBase ends the span at the base with position next, if no entry lies between from and that. A replay stops
// only at an entry beyond its target, so from each base of an idle cluster it would read all later segments.
func (s span) untilIdleBase(from *continuous.Header, next int) span {
	if next < len(s.Bases) && s.Bases[next].Base.At.Index == from.Base.At.Index {
		s.Span = new(*s.Span)
		s.Last = max(s.Bases[next].Base.Segment, from.Base.Segment)
		s.To = from.Base.At
	}
	return s
}

// interval compares a base with the replay that led to it, if any, and returns the digest at the playback's target, if
// any.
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

// segments reads all segments of a span, going on after each fault.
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
