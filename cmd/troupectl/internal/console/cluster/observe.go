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
	// observeTimeout limits each RPC that Observe sends to a member.
	observeTimeout = time.Second
	// lagMax is the most entries by which a member may lag without counting as behind. It equals the default of doctor's
	// --max-lag.
	lagMax = 1000
)

// Behind reports whether the member lags by more entries than is normal in a busy cluster.
func (m Member) Behind() bool { return m.Lag > lagMax }

// Serves reports whether the member has a quorum, keeps up with the cluster, and responds to its clients.
func (m Member) Serves() bool {
	return m.Quorum && !m.FailsReads && !m.Behind() && !cli.DiskStalled(m.Status)
}

// Addresses returns the member's endpoints, without those that are only another spelling of an earlier endpoint.
func (m Member) Addresses() []string { return memberlist.Distinct(m.Endpoints) }

// Observe returns the current state of each member, without waiting long for a member that is in trouble.
//
// The method Members makes a full survey of the members' states, for which it may have to dial and log in. A frozen
// member delays that for many seconds, just when the user most wants to see the state. So Observe runs Members in the
// background, and meanwhile asks the members over the connections that are already open. If all members serve, Observe
// waits for the survey. Otherwise it stops waiting for the survey after observeTimeout, and lets the survey finish in
// the background.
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

// countLags sets each member's Lag, the number of committed entries that it has not applied. It skips the members that
// have completed a linearizable read, because that read proves that they have caught up since they reported their
// status. Without this rule, all members of a busy cluster could briefly appear to be more than lagMax entries behind,
// which the console shows as a problem.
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
