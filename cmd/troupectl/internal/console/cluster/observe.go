package cluster

import (
	"context"
	"fmt"
	"slices"
	"time"

	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/memberlist"
)

const (
	// observeTimeout is how long a member may take for each call of Observe.
	observeTimeout = time.Second
	// lagMax is the lag from which a member is behind, as by doctor's default.
	lagMax = 1000
)

// Behind reports whether the member lacks more entries than a busy cluster explains.
func (m Member) Behind() bool { return m.Lag > lagMax }

// Serves reports whether the member keeps up, and answers its clients.
func (m Member) Serves() bool {
	return m.Quorum && !m.FailsReads && !m.Behind() && !cli.DiskStalled(m.Status)
}

// Addresses returns the member's endpoints, each in one spelling.
func (m Member) Addresses() []string { return memberlist.Distinct(m.Endpoints) }

// Observe returns what each member does right now. A survey dials and logs in, so a frozen member holds it up for many
// seconds, which is just when the user wants to know. So Observe asks over the open connections, and while a member is
// in trouble, it lets the survey end in the background.
func (c *Cluster) Observe() []Member {
	c.observing.Lock()
	defer c.observing.Unlock()
	if time.Since(c.observed.ended) < surveyAge {
		return c.observed.members
	}
	surveyed := inBackground(c.Members)
	late := time.After(observeTimeout)
	members := c.observeKnown()
	if !slices.ContainsFunc(members, func(m Member) bool { return !m.Serves() }) {
		late = nil
	}
	select {
	case <-surveyed:
		members = c.observeKnown()
	case <-late:
	}
	c.observed = survey{members, time.Now()}
	return members
}

func (c *Cluster) observeKnown() []Member {
	members := slices.Clone(c.Known())
	cli.Each(members, func(i int, _ Member) { members[i].observe(c.lifetime) })
	countLags(members)
	served := slices.ContainsFunc(members, Member.Serves)
	for i := range members {
		members[i].cutOff = served && members[i].leaderless
	}
	return members
}

// countLags leaves out the members that have answered a linearizable read, and so have caught up since their status.
// In a busy cluster, all members can be more than lagMax behind for a moment.
func countLags(members []Member) {
	var committed uint64
	for _, m := range members {
		committed = max(committed, m.Status.GetRaftIndex())
	}
	for i, m := range members {
		if m.Status != nil && (m.FailsReads || !m.Quorum || m.Status.IsLearner) {
			members[i].Lag = int64(committed - min(committed, m.Status.RaftAppliedIndex))
		}
	}
}

func (m *Member) observe(ctx context.Context) {
	if m.Status == nil {
		return
	}
	if err := m.readStatus(ctx, observeTimeout); err != nil {
		m.Denied = Denied(err)
		m.Problem = memberlist.Reason(err)
		if cli.Unavailable(err) {
			m.Problem = fmt.Sprintf("It has not answered within %s.", observeTimeout)
		}
		return
	}
	ctx, cancel := context.WithTimeout(ctx, observeTimeout)
	defer cancel()
	m.FailsReads = m.Quorum && !m.Status.IsLearner && !serves(ctx, m.connection.Client)
}
