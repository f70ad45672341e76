package continuous

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"troupe/proto"
)

// Chain describes one unbroken sequence of log segments with its base backups. The description comes from listings and
// a few headers. Only a replay checks every object.
type Chain struct {
	Name, Series string
	// Spans are the ranges that can be restored, oldest first. A chain has exactly one span, unless objects are lost or no
	// base backup is complete.
	Spans []Span
	// Head is the last readable segment, or nil. A segment that was meant for another object store does not count; see
	// misdirected.go.
	Head *Header
	// Gap is the reason why the previous chain ended. It is empty once this chain's first segment has been pruned.
	Gap string
	// Faults are the ObjectErrors found while describing the chain, without duplicates.
	Faults []error
	// Bytes is the stored size of the segments and the complete base backups.
	Bytes int64
	// Runs, oldest first, and RunsIncomplete are set by ReadRuns.
	Runs           []Run
	RunsIncomplete bool
	// Begins is the restore point of the oldest complete base backup, or zero.
	Begins RestorePoint
	// Partial is set if only the end of the chain was read. Spans, Faults, Gap and Bytes may then omit the earlier part.
	Partial bool
	// Replaced is set if, according to the backup's Owner, another cluster has replaced the cluster that wrote this chain.
	Replaced bool

	segments []uint64
	// baseLinks has the SegmentChecksum of each complete base backup.
	baseLinks []string
	// partless is the newest base backup that has a valid header but lacks some of its parts, or nil.
	partless *Header
	// mixed is set if an object has a valid header of another series or a newer format.
	mixed bool
}

// Span is a range of a chain in which every restore point can be restored.
type Span struct {
	From, To RestorePoint
	// Bases are the span's complete base backups, sorted by index. From is the restore point of the first.
	Bases []*Header
	// Last is the number of the last segment.
	Last uint64
	// Fault names the missing or unusable object that cuts the span short. It is nil if the span reaches the chain's end.
	Fault error

	lastIndex proto.Index
}

// Chains describes every chain that holds an object.
func (a Backup) Chains(ctx context.Context) ([]*Chain, error) { return a.describeAll(ctx, a.Chain) }

func (a Backup) describeAll(ctx context.Context, describe func(context.Context, string) (*Chain, error)) (
	[]*Chain, error) {
	names, err := a.ChainNames(ctx)
	if err != nil {
		return nil, err
	}
	var chains []*Chain
	for _, name := range names {
		c, err := describe(ctx, name)
		if err != nil {
			return nil, err
		}
		if c.Series != "" || len(c.Faults) > 0 {
			chains = append(chains, c)
		}
	}
	return chains, a.markReplaced(ctx, chains)
}

// Select returns the chain with the given name, or all chains if name is empty. It returns an error if the result would
// be empty.
func (a Backup) Select(chains []*Chain, name string) ([]*Chain, error) {
	if len(chains) == 0 {
		return nil, fmt.Errorf("there is no continuous backup at %s", a.Store)
	}
	if name == "" {
		return chains, nil
	}
	var names []string
	for i, c := range chains {
		if c.Name == name {
			return chains[i : i+1], nil
		}
		names = append(names, c.Name)
	}
	return nil, fmt.Errorf("%s has no chain %q, only %s", a.Store, name, strings.Join(names, ", "))
}

// Chain describes one chain.
func (a Backup) Chain(ctx context.Context, name string) (*Chain, error) {
	c := &Chain{Name: name}
	// List the base backups before the segments. A base backup is completed only after the segment with its last entry is
	// stored, so the listing of the segments then includes that segment.
	bases, err := a.bases(ctx, c)
	if err != nil {
		return nil, err
	}
	if err := a.readSegments(ctx, c, 0); err != nil {
		return nil, err
	}
	for _, base := range bases {
		if err := a.addBase(ctx, c, base); err != nil {
			return nil, err
		}
	}
	c.adoptPartless()
	return c, nil
}

// adoptPartless sets c.Series from a base backup that lacks parts, if the chain has no segment and no complete base
// backup.
func (c *Chain) adoptPartless() {
	if c.Series == "" && len(c.segments) == 0 && c.partless != nil {
		c.Series = c.partless.Series
	}
}

// readSegments lists the chain's segments, starting at the number from. It then reads the headers of the last segment
// and, if it is listed, of segment 1.
func (a Backup) readSegments(ctx context.Context, c *Chain, from uint64) error {
	segments, bytes, err := a.numbersIn(ctx, c.Name+"/log", from, 0)
	if err != nil {
		return err
	}
	if segments, err = a.addUnlisted(ctx, c.Name, segments); err != nil || len(segments) == 0 {
		return err
	}
	c.segments, c.Bytes = segments, c.Bytes+bytes
	return a.readEnds(ctx, c)
}

// addUnlisted adds segments near the end of the chain that exist but are missing from the listing in numbers. A
// directory is listed in no particular order. So if segments 8 and 9 are created during the listing, it can show 9 and
// miss 8.
func (a Backup) addUnlisted(ctx context.Context, chain string, numbers []uint64) ([]uint64, error) {
	for i := len(numbers) - 1; i > 0; i-- {
		for numbers[i]-1 > numbers[i-1] {
			if _, err := a.SegmentHeader(ctx, chain, numbers[i]-1); Unusable(err) {
				return numbers, nil
			} else if err != nil {
				return nil, err
			}
			numbers = slices.Insert(numbers, i, numbers[i]-1)
		}
	}
	return numbers, nil
}

// note adds err to c.Faults and returns nil if err is an ObjectError. It returns any other error unchanged.
func (c *Chain) note(err error) error {
	if !Unusable(err) {
		return err
	}
	c.mixed = c.mixed || errors.Is(err, ErrNewerFormat)
	if !slices.ContainsFunc(c.Faults, func(known error) bool { return known.Error() == err.Error() }) {
		c.Faults = append(c.Faults, err)
	}
	return nil
}

func (a Backup) readEnds(ctx context.Context, c *Chain) (err error) {
	if c.Head, _, err = a.lastReadable(ctx, c, c.segments[0]-1, c.segments[len(c.segments)-1]); err != nil {
		return err
	}
	if c.Head != nil && c.Series == "" {
		c.Series = c.Head.Series
	}
	if c.segments[0] != 1 {
		return nil
	}
	first, err := a.SegmentHeader(ctx, c.Name, 1)
	if err == nil {
		c.Gap = first.Segment.Gap
	} else if Unusable(err) {
		return nil // no replay needs this segment, so it is not a fault
	}
	return err
}

// bases returns the chain's complete base backups, sorted by index. It sets c.Series from the first of them.
func (a Backup) bases(ctx context.Context, c *Chain) ([]*Header, error) {
	ids, err := a.names(ctx, c.Name+"/bases", basePattern, false)
	if err != nil {
		return nil, err
	}
	return a.readBases(ctx, c, ids)
}

func (a Backup) readBases(ctx context.Context, c *Chain, ids []string) (bases []*Header, _ error) {
	for _, id := range ids {
		h, err := a.base(ctx, c, id)
		if err == nil {
			bases, c.baseLinks = append(bases, h), append(c.baseLinks, h.Base.SegmentChecksum)
		} else if err := c.note(err); err != nil {
			return nil, err
		}
	}
	slices.SortStableFunc(bases, func(a, b *Header) int {
		return cmp.Or(cmp.Compare(a.Base.At.Index, b.Base.At.Index), cmp.Compare(a.Base.Segment, b.Base.Segment),
			cmp.Compare(a.Base.ElapsedMillis, b.Base.ElapsedMillis))
	})
	if len(bases) > 0 {
		c.Series = bases[0].Series
		c.Begins = bases[0].Base.At
	}
	return bases, nil
}

func (a Backup) base(ctx context.Context, c *Chain, id string) (*Header, error) {
	h, _, err := a.read(ctx, BaseName(c.Name, id), headerBytesMax)
	if err != nil {
		return nil, err
	}
	if h.Base == nil || h.Base.Parts == 0 || h.Base.Segment >= 1e12 {
		return nil, Faulty(h.Name, ErrAltered, "its header is not that of a base")
	}
	parts, bytes, err := a.numbers(ctx, c.Name+"/parts/"+id)
	if err != nil {
		return nil, err
	}
	if last := lastConsecutive(parts, 0); last < h.Base.Parts {
		if c.partless == nil || later(h.Base.At, c.partless.Base.At) {
			c.partless = h
		}
		return nil, &ObjectError{PartName(c.Name, id, last+1), ErrMissing}
	}
	c.Bytes += bytes
	return h, nil
}

// lastConsecutive returns the end of the unbroken sequence after+1, after+2, ... in sorted. It returns after if sorted
// lacks after+1.
func lastConsecutive(sorted []uint64, after uint64) uint64 {
	for i, _ := slices.BinarySearch(sorted, after+1); i < len(sorted) && sorted[i] == after+1; i++ {
		after++
	}
	return after
}

// addBase adds a base backup to the chain's last span if that span reaches it. Otherwise the base backup begins a new
// span.
func (a Backup) addBase(ctx context.Context, c *Chain, base *Header) error {
	if base.Series != c.Series {
		return c.note(Faulty(base.Name, ErrForeign, "it is from another series"))
	}
	b := base.Base
	if n := len(c.Spans); n > 0 && b.Segment <= c.Spans[n-1].Last && b.At.Index <= c.Spans[n-1].lastIndex {
		c.Spans[n-1].Bases = append(c.Spans[n-1].Bases, base)
		c.Spans[n-1].reach(b.At)
		return nil
	}
	span := Span{From: b.At, To: b.At, Bases: []*Header{base}, Last: b.Segment, lastIndex: b.At.Index}
	end := lastConsecutive(c.segments, b.Segment)
	last, fault, err := a.lastReadable(ctx, c, b.Segment, end)
	if err != nil {
		return err
	}
	if last != nil {
		span.Last, span.lastIndex = last.Segment.Number, max(b.At.Index, last.Segment.Last)
		span.reach(last.Segment.End)
	}
	// A segment is missing if the chain has no head (last readable segment), if the segment numbers have a hole between
	// the base backup and the head, or if the head ends before the base backup. Pruning never deletes a chain's last
	// segment, and a base backup is completed only after a segment has reached its index.
	if fault == nil && (c.Head == nil || end < c.Head.Segment.Number || c.Head.Segment.Last < b.At.Index) {
		fault = &ObjectError{SegmentName(c.Name, end+1), ErrMissing}
	}
	span.Fault = fault
	c.Spans = append(c.Spans, span)
	return c.note(fault)
}

func (s *Span) reach(m RestorePoint) {
	if later(m, s.To) {
		s.To = m
	}
}

// unreadableMax is how many segments lastReadable tries before it gives up.
const unreadableMax = 100

// lastReadable searches the segments with after < number <= last backwards. It returns the first one that has a valid
// header with the chain's series ID, and that was not meant for another object store (see misdirected.go). It returns
// nil if there is none among the last unreadableMax segments. If the search has skipped unusable segments, fault is the
// error of the lowest of them.
func (a Backup) lastReadable(ctx context.Context, c *Chain, after, last uint64) (h *Header, fault, err error) {
	for n := last; n > after && last-n < unreadableMax; n-- {
		h, err := a.SegmentHeader(ctx, c.Name, n)
		if err == nil && c.Series != "" && h.Series != c.Series {
			c.mixed, err = true, Faulty(h.Name, ErrForeign, "it is from another series")
		} else if err == nil {
			err = a.checkMisdirected(ctx, c, h)
		}
		if err == nil {
			return h, fault, nil
		}
		if other := c.note(err); other != nil {
			return nil, nil, other
		}
		fault = err
	}
	return nil, fault, nil
}

// Current returns the span that reaches the end of the chain, or nil if there is none.
func (c *Chain) Current() *Span {
	if n := len(c.Spans); n > 0 && c.Spans[n-1].Fault == nil {
		return &c.Spans[n-1]
	}
	return nil
}
