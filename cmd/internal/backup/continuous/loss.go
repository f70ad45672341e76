package continuous

import (
	"slices"
	"time"
)

// Loss records that restore points have vanished from the backup before they expired. A member detects the loss,
// because it has seen that they were restorable. A reader of the backup could not detect it, because an emptied object
// store looks like a new one.
type Loss struct {
	// Until is the time of the last restore point that has vanished.
	Until time.Time `json:"until"`
	// Accepted is the restore point of the last operator-requested base backup that the member had seen. By requesting a
	// later base backup, an operator accepts this loss.
	Accepted RestorePoint `json:"accepted,omitzero"`
}

// UnacceptedLoss returns a Loss, the record that restore points have vanished from the backup, from the members' last
// segments. It returns nil if there is none. It ignores a loss that an operator has accepted by requesting a base
// backup. The segments may still record such a loss, because the members can take a minute to notice the base backup.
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

// currentChains returns the chains that were in use when the backup was last written. Normally that is one chain. In an
// object store without conditional writes, each member has its own chains. The result then also has the last chain of
// every other member of the same cluster that was still writing.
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
