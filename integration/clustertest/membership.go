package clustertest

import (
	"context"
	"errors"
	"slices"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"troupe/integration/harness"
)

// Add adds a voter to the cluster and starts it.
func (c *Cluster) Add(t testing.TB, kind harness.Kind) *Member {
	t.Helper()
	m := c.NewMember(t, kind)
	c.Announce(t, m, false)
	m.Start(t)
	return m
}

// AddLearner adds a learner to the cluster and starts it.
func (c *Cluster) AddLearner(t testing.TB, kind harness.Kind) *Member {
	t.Helper()
	m := c.NewMember(t, kind)
	c.Announce(t, m, true)
	m.Start(t)
	return m
}

// Announce calls MemberAdd for a member from NewMember and sets its flags for joining. It does not start the member.
// Like Promote and Remove, it retries refusals such as "unhealthy cluster" until Timeout.
func (c *Cluster) Announce(t testing.TB, m *Member, learner bool) {
	t.Helper()
	via := c.Leader(t)
	Retry(t, "add "+m.String(), func(ctx context.Context) error {
		_, err := via.API.MemberAdd(ctx, &pb.MemberAddRequest{PeerURLs: []string{m.PeerURL}, IsLearner: learner})
		// The list also covers an earlier attempt that succeeded without an answer.
		if m.ID = via.lookUp(ctx, m.PeerURL); m.ID == 0 {
			return errors.Join(errors.New("not in the member list"), err)
		}
		return nil
	})
	// A joining member compares its flags with the member list of any peer.
	for _, peer := range c.Live(t) {
		Retry(t, peer.String()+" lists "+m.String(), func(ctx context.Context) error {
			if !peer.learner && peer.lookUp(ctx, m.PeerURL) == 0 {
				return errors.New("not in the member list")
			}
			if peer.learner && peer.Status(t).RaftAppliedIndex < via.Status(t).RaftAppliedIndex {
				return errors.New("the learner is behind")
			}
			return nil
		})
	}
	c.Members = append(c.Members, m)
	m.learner = learner
	m.bootstrap = []string{"--initial-cluster", c.InitialCluster(), "--initial-cluster-state", "existing"}
}

// lookUp returns the ID that m's local member list has for a peer URL, or 0.
func (m *Member) lookUp(ctx context.Context, peerURL string) uint64 {
	list, err := m.API.MemberList(ctx, &pb.MemberListRequest{})
	if err != nil {
		return 0
	}
	for _, listed := range list.Members {
		if slices.Contains(listed.PeerURLs, peerURL) {
			return listed.ID
		}
	}
	return 0
}

// Promote makes a learner a voter.
func (c *Cluster) Promote(t testing.TB, m *Member) {
	t.Helper()
	Retry(t, "promote "+m.String(), func(ctx context.Context) error {
		_, err := c.Leader(t).API.MemberPromote(ctx, &pb.MemberPromoteRequest{ID: m.ID})
		return unless(err, rpctypes.ErrGRPCMemberNotLearner)
	})
	c.waitApplied(t)
	m.learner = false
	c.workload.attach(m)
}

// Remove removes a member through another voter. If the member is live, Remove also waits for it to exit by itself.
func (c *Cluster) Remove(t testing.TB, m *Member) {
	t.Helper()
	live := c.Live(t)
	i := slices.IndexFunc(live, func(other *Member) bool { return other != m && !other.learner })
	if i < 0 {
		t.Fatalf("no other live voter can remove %s", m)
	}
	m.expectExit(t)
	Retry(t, "remove "+m.String(), func(ctx context.Context) error {
		_, err := live[i].API.MemberRemove(ctx, &pb.MemberRemoveRequest{ID: m.ID})
		return unless(err, rpctypes.ErrGRPCMemberNotFound)
	})
	if slices.Contains(live, m) && m.ExitCode(t) != 0 && m.Kind == harness.Troupe {
		t.Errorf("%s exited with code %d after its removal:\n%s", m, m.ExitCode(t), m.Log().Ending())
	}
	c.Members = c.Others(m)
	c.workload.detach(m)
}

// unless drops the error that means an earlier attempt has already succeeded.
func unless(err, alreadyDone error) error {
	if errors.Is(err, alreadyDone) {
		return nil
	}
	return err
}
