package continuous

import (
	"slices"
	"time"
)

// Loss says that moments have vanished which a member has seen to be restorable, and which have not expired. A reader
// cannot find that out by itself, because an emptied store looks like a new one.
type Loss struct {
	// Until is the time of the last moment that is gone.
	Until time.Time `json:"until"`
	// Accepted is the moment of the last requested base that the member knew. A later one accepts this loss.
	Accepted RestorePoint `json:"accepted,omitzero"`
}

// UnacceptedLoss returns a loss that the members have recorded, unless a requested base has accepted it. The members
// may need a minute to notice that base.
func UnacceptedLoss(chains []*Chain) *Loss {
	current := currentChains(chains)
	var accepted RestorePoint
	for _, c := range current {
		for _, span := range c.Spans {
			for _, h := range span.Bases {
				if h.Base.Requested && h.Base.At.After(accepted) {
					accepted = h.Base.At
				}
			}
		}
	}
	for _, c := range current {
		if loss := c.Head.Segment.Loss; loss != nil && !accepted.After(loss.Accepted) {
			return loss
		}
	}
	return nil
}

// currentChains returns the chain that was written last. In a store without conditional writes, each member has chains
// of its own, so the result also has the last one of each other member that was still writing then.
func currentChains(chains []*Chain) (current []*Chain) {
	last := LastWritten(chains)
	if last == nil {
		return nil
	}
	ownerOf := func(c *Chain) string {
		owner, _ := ParseChainName(c.Name)
		return owner
	}
	for _, c := range chains {
		sameOwner := slices.DeleteFunc(slices.Clone(chains), func(other *Chain) bool { return ownerOf(other) != ownerOf(c) })
		if c == LastWritten(sameOwner) && ClusterOf(c.Name) == ClusterOf(last.Name) &&
			last.Head.Segment.End.Time.Sub(c.Head.Segment.End.Time) < 2*IdleInterval {
			current = append(current, c)
		}
	}
	return current
}
