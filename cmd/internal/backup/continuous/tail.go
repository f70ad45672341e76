package continuous

import (
	"context"
	"errors"
	"slices"
	"time"

	"troupe/proto"
)

// Tail describes the end of a chain and its base backups, which is all that a writer needs. To build it, only the
// segments from the newest base backup on are listed.
type Tail struct {
	// Chain has at most one span, which begins at the newest base backup.
	*Chain
	// Bases are all complete base backups of the chain's series, sorted by index. Damaged has the IDs of the unusable base
	// backups.
	Bases   []*Header
	Damaged []string
	// Unfinished maps the ID of each incomplete base backup to the number of parts stored so far.
	Unfinished map[string]int
	// Encrypted is set if the newest base backup is encrypted.
	Encrypted bool
}

// Tail describes the end of a chain.
func (a Backup) Tail(ctx context.Context, name string) (*Tail, error) {
	c := &Chain{Name: name, Partial: true}
	t := &Tail{Chain: c}
	ids, err := a.names(ctx, name+"/bases", basePattern, false)
	if err != nil {
		return nil, err
	}
	if t.Bases, err = a.readBases(ctx, c, ids); err != nil {
		return nil, err
	}
	if t.Unfinished, err = a.unfinished(ctx, name, ids); err != nil {
		return nil, err
	}
	t.Damaged = slices.DeleteFunc(ids, func(id string) bool {
		return slices.ContainsFunc(t.Bases, func(base *Header) bool { return base.baseID() == id })
	})
	complete := len(t.Bases)
	t.Bases = slices.DeleteFunc(t.Bases, func(base *Header) bool { return base.Series != c.Series })
	c.mixed = c.mixed || len(t.Bases) < complete
	if len(t.Bases) == 0 {
		err := a.readSegments(ctx, c, 0)
		c.adoptPartless()
		return t, err
	}
	newest := t.Bases[len(t.Bases)-1]
	if err := a.readSegments(ctx, c, newest.Base.Segment); err != nil {
		return nil, err
	}
	if err := a.addBase(ctx, c, newest); err != nil {
		return nil, err
	}
	t.Encrypted, err = a.Encrypted(ctx, newest)
	if c.note(err) != nil {
		return nil, err
	}
	return t, a.checkLink(ctx, c, newest)
}

// Elapsed returns the chain's running time: the highest ElapsedMillis among its base backups and its head, which is its
// last segment. The head counts only if it can be restored from the newest base backup, and so not if a segment in
// between is missing. Such a head may have been meant for another object store, and would have the running time of that
// store's chain.
func (t *Tail) Elapsed() time.Duration {
	var millis int64
	if t.Head != nil && t.Head.Segment.Run != nil && t.Current() != nil {
		millis = t.Head.Segment.Run.ElapsedMillis
	}
	for _, base := range t.Bases {
		millis = max(millis, base.Base.ElapsedMillis)
	}
	return time.Duration(millis) * time.Millisecond
}

// Last returns the object whose header has the chain's series ID, by which members recognize their chains. That is the
// head (the last segment) or, if the head is lost, the newest base backup. Last returns nil if the chain has neither.
// It also returns nil if the head is lost and the chain has objects of another series or a newer format: the base
// backup may then have landed in another cluster's chain by mistake.
func (t *Tail) Last() *Header {
	switch {
	case t.Head != nil || t.mixed:
		return t.Head
	case len(t.Bases) > 0:
		return t.Bases[len(t.Bases)-1]
	}
	return t.partless
}

// End identifies where a chain ends, so that a caller can detect that the chain has grown. End changes whenever a
// segment is added. That holds even if the chain's highest number stays the same, because a segment that was meant for
// another object store has a higher number than the added one.
type End struct {
	// Index is the highest raft index that the chain is known to hold.
	Index proto.Index
	// Last is the checksum of Tail.Last. Segment is the number of the last segment that a replay from the newest base
	// backup can reach.
	Last    string
	Segment uint64
}

// End returns the end of the chain. t.Last must not return nil.
func (t *Tail) End() End {
	last := t.Last()
	end := End{Last: last.Checksum}
	if t.Head != nil {
		end.Index = t.Head.Segment.Last
	} else {
		end.Index = last.Base.At.Index
	}
	for _, span := range t.Spans {
		end.Index, end.Segment = max(end.Index, span.lastIndex), span.Last
	}
	return end
}

func (a Backup) unfinished(ctx context.Context, chain string, complete []string) (map[string]int, error) {
	begun, err := a.names(ctx, chain+"/parts", basePattern, true)
	if err != nil {
		return nil, err
	}
	unfinished := map[string]int{}
	for _, id := range begun {
		if slices.Contains(complete, id) {
			continue
		}
		parts, _, err := a.numbers(ctx, chain+"/parts/"+id)
		if err != nil {
			return nil, err
		}
		unfinished[id] = len(parts)
	}
	return unfinished, nil
}

// checkLink checks that the first segment to replay after a base backup continues the segment that the base backup
// names. If it does not, checkLink shortens the chain's restorable range (its Span) to the base backup alone, and
// records the fault.
func (a Backup) checkLink(ctx context.Context, c *Chain, base *Header) error {
	span := c.Current()
	if span == nil || span.Last == base.Base.Segment {
		return nil
	}
	next, err := a.SegmentHeader(ctx, c.Name, base.Base.Segment+1)
	if err == nil {
		err = next.follows(base.Series, base.Base.SegmentChecksum)
	}
	if err != nil {
		span.To, span.Last, span.Fault = span.From, base.Base.Segment, err
	}
	return c.note(err)
}

// Head returns the header of a chain's last segment, or nil if it has none.
func (a Backup) Head(ctx context.Context, chain string) (*Header, error) {
	base, err := a.lastNamedBase(ctx, chain)
	if err != nil {
		return nil, err
	}
	var numbers []uint64
	if base != nil {
		numbers, _, err = a.numbersIn(ctx, chain+"/log", base.Base.Segment, 0)
	}
	if len(numbers) == 0 && err == nil {
		numbers, _, err = a.numbers(ctx, chain+"/log")
	}
	if err != nil || len(numbers) == 0 {
		return nil, err
	}
	h, err := a.SegmentHeader(ctx, chain, numbers[len(numbers)-1])
	if errors.Is(err, ErrMissing) {
		return nil, nil // the chain is being deleted
	}
	return h, err
}

// lastNamedBase returns the base backup whose name sorts last, which is the newest unless a clock was wrong. It returns
// nil if there is no base backup, or if that header is unusable. It does not check the parts.
func (a Backup) lastNamedBase(ctx context.Context, chain string) (*Header, error) {
	ids, err := a.names(ctx, chain+"/bases", basePattern, false)
	if err != nil || len(ids) == 0 {
		return nil, err
	}
	h, _, err := a.read(ctx, BaseName(chain, ids[len(ids)-1]), headerBytesMax)
	if Unusable(err) || err == nil && (h.Base == nil || h.Base.Segment >= 1e12) {
		return nil, nil
	}
	return h, err
}

// HasEncryptedBase reports whether a chain's last base backup is encrypted.
func (a Backup) HasEncryptedBase(ctx context.Context, chain string) (encrypted bool, err error) {
	base, err := a.lastNamedBase(ctx, chain)
	if base != nil {
		encrypted, err = a.Encrypted(ctx, base)
	}
	if Unusable(err) {
		return len(base.Keys) > 0, nil
	}
	return encrypted, err
}

// Holds returns an ObjectError unless the object store has an object with the name and header checksum of want.
func (a Backup) Holds(ctx context.Context, want *Header) error {
	h, _, err := a.read(ctx, want.Name, headerBytesMax)
	if err == nil && h.Checksum != want.Checksum {
		return Faulty(h.Name, ErrForeign, "it has been replaced")
	}
	return err
}

// OriginOf returns the Origin, which describes how the backed-up cluster began, from head, a chain's last segment. If
// head records none, OriginOf returns an Origin of the kind Running (start not seen), at the chain's oldest known
// restore point.
func (a Backup) OriginOf(ctx context.Context, head *Header) (Origin, error) {
	if head.Segment.Origin != nil {
		return *head.Segment.Origin, nil
	}
	origin := Origin{Kind: Running, At: head.Segment.End}
	bases, err := a.bases(ctx, &Chain{Name: head.Chain()})
	if len(bases) > 0 && later(origin.At, bases[0].Base.At) {
		origin.At = bases[0].Base.At
	}
	return origin, err
}
