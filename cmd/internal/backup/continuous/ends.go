package continuous

import (
	"context"
	"slices"
)

// recentBases is how many of a chain's last base backups, in the order of their names, are read to find the newest. The
// names contain the writers' wall-clock times, so the last name need not be the newest base backup. Choosing an older
// base backup is harmless: it only makes the replay longer.
const recentBases = 3

// ChainEnds describes every chain, but reads only what a restore of the latest state needs. For an intact chain it
// lists only the segments after the newest base backup, so the number of requests does not grow with the chain's age.
// The chains in known are returned as they are, without being read again.
func (a Backup) ChainEnds(ctx context.Context, known ...*Chain) ([]*Chain, error) {
	return a.describeAll(ctx, func(ctx context.Context, name string) (*Chain, error) {
		if i := slices.IndexFunc(known, func(c *Chain) bool { return c.Name == name }); i >= 0 {
			return known[i], nil
		}
		return a.chainEnd(ctx, name)
	})
}

// chainEnd describes a chain from its newest base backup on. If the chain's end cannot be restored from that base
// backup, chainEnd describes the whole chain instead.
func (a Backup) chainEnd(ctx context.Context, name string) (*Chain, error) {
	ids, err := a.names(ctx, name+"/bases", basePattern, false)
	if err != nil {
		return nil, err
	}
	if len(ids) > 1+recentBases { // the first base backup is kept for Chain.Begins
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

// Heads describes the named chains from their last segments alone. A chain's Head is nil if its last segment is missing
// or unusable.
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

// LastOf finds the newest timeline (the chains that hold one cluster's past) with the given cluster ID, and returns its
// segment with the highest raft index. It returns nil if none of the cluster's chains has a readable last segment.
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

// searchHead returns a chain's last segment, like Head, but avoids a long listing, for which a starting member must not
// wait. It skips ahead by a binary search, and lists only from the last segment that the search has found. A missing
// segment may end the search early, which only makes the listing longer.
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
