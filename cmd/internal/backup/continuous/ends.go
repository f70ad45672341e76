package continuous

import (
	"context"
	"slices"
)

// recentBases is how many of a chain's last bases are compared. Their names have the writers' wall times, so the last
// one need not be the newest. An older one only makes the replay longer.
const recentBases = 3

// ChainEnds describes every chain as far as the latest moment needs it. Its requests do not grow with the age of a
// sound chain, because it lists only the segments after the newest base. It does not read the known chains again.
func (a Backup) ChainEnds(ctx context.Context, known ...*Chain) ([]*Chain, error) {
	return a.describeAll(ctx, func(ctx context.Context, name string) (*Chain, error) {
		if i := slices.IndexFunc(known, func(c *Chain) bool { return c.Name == name }); i >= 0 {
			return known[i], nil
		}
		return a.chainEnd(ctx, name)
	})
}

// chainEnd describes the whole chain unless its newest base reaches its end.
func (a Backup) chainEnd(ctx context.Context, name string) (*Chain, error) {
	ids, err := a.names(ctx, name+"/bases", basePattern, false)
	if err != nil {
		return nil, err
	}
	if len(ids) > 1+recentBases { // the first says where the chain begins
		ids = slices.Delete(ids, 1, len(ids)-recentBases)
	}
	c := &Chain{Name: name, Partial: true}
	bases, err := a.readBases(ctx, c, ids)
	if err != nil {
		return nil, err
	}
	if len(bases) == 0 {
		return a.Chain(ctx, name)
	}
	newest := bases[len(bases)-1]
	if err := a.readSegments(ctx, c, newest.Base.Segment); err != nil {
		return nil, err
	}
	if err := a.addBase(ctx, c, newest); err != nil {
		return nil, err
	}
	if c.Current() == nil {
		return a.Chain(ctx, name)
	}
	return c, nil
}

// Heads describes chains by their last segments alone. Head is nil where that is unusable.
func (a Backup) Heads(ctx context.Context, names []string) (chains []*Chain, _ error) {
	for _, name := range names {
		head, err := a.Head(ctx, name)
		if err != nil && !Unusable(err) {
			return nil, err
		}
		c := &Chain{Name: name, Head: head, Partial: true}
		if head != nil {
			c.Series = head.Series
		}
		chains = append(chains, c)
	}
	return chains, nil
}

// LastOf returns the segment that reaches furthest in the newest history with a cluster's ID, or nil.
func (a Backup) LastOf(ctx context.Context, cluster string) (last *Header, _ error) {
	names, err := a.ChainNames(ctx)
	if err != nil {
		return nil, err
	}
	var heads []*Chain
	for _, name := range slices.DeleteFunc(names, func(chain string) bool { return ClusterOf(chain) != cluster }) {
		head, err := a.searchHead(ctx, name)
		if err != nil && !Unusable(err) {
			return nil, err
		}
		if head != nil {
			heads = append(heads, &Chain{Name: name, Series: head.Series, Head: head, Partial: true})
		}
	}
	timelines := Timelines(heads)
	if len(timelines) == 0 {
		return nil, nil
	}
	for _, c := range timelines[0] {
		if last == nil || c.Head.Segment.Last > last.Segment.Last {
			last = c.Head
		}
	}
	return last, nil
}

// pageNames is how many names one request to S3 lists.
const pageNames = 1000

// searchHead is Head for a start, which must not wait for a long listing. It skips ahead by a binary search, and lists
// from the last segment that this has found. A hole only makes that listing longer.
func (a Backup) searchHead(ctx context.Context, chain string) (*Header, error) {
	base, err := a.lastNamedBase(ctx, chain)
	if err != nil {
		return nil, err
	}
	var from uint64
	if base != nil {
		from = base.Base.Segment
	}
	overshot := false
	for step := uint64(pageNames); step >= pageNames; {
		switch _, err := a.SegmentHeader(ctx, chain, from+step); {
		case err == nil:
			from += step
		case Unusable(err):
			overshot = true
		default:
			return nil, err
		}
		if overshot {
			step /= 2
		} else {
			step *= 2
		}
	}
	numbers, _, err := a.numbersIn(ctx, chain+"/log", from, 0)
	if err != nil || len(numbers) == 0 {
		return nil, err
	}
	return a.SegmentHeader(ctx, chain, numbers[len(numbers)-1])
}
