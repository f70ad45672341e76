//go:build long

package powercut

import (
	"context"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// entriesForSnapshot is more than a leader keeps in memory with the flags in quick.
const entriesForSnapshot = 130

func (l *life) writes() {
	l.startLoad()
	l.pause(300 * time.Millisecond)
	l.cut("writes", l.oneOrAll(l.anyMember()))
	l.recover()
}

// cutCall cuts m or all members shortly after a call has begun. It reports whether the call was acknowledged.
func (l *life) cutCall(during string, m *clustertest.Member, call func(context.Context) error) bool {
	l.startLoad()
	ctx, cancel := context.WithCancel(l.t.Context())
	defer cancel()
	result := make(chan error, 1)
	go func() { result <- call(ctx) }()
	l.pause(150 * time.Millisecond)
	l.cut(during, l.oneOrAll(m))
	cancel()
	return <-result == nil
}

func (l *life) compaction() {
	m, revision := l.anyMember(), l.load.revision()
	request := &pb.CompactionRequest{Revision: revision, Physical: l.random.IntN(2) == 0}
	if l.cutCall("compaction", m, func(ctx context.Context) error {
		_, err := m.Recorded(l.load.calls, "operator").Compact(ctx, request)
		return err
	}) {
		l.compacted = revision
	}
	l.recover()
}

func (l *life) defragmentation() {
	m := l.anyMember()
	l.cutCall("defragmentation", m, func(ctx context.Context) error {
		_, err := m.API.Defragment(ctx, &pb.DefragmentRequest{})
		return err
	})
	l.recover()
}

// snapshotInstall cuts a returning member at a step of the install. In a cluster of one, replacement covers that.
func (l *life) snapshotInstall() {
	if len(l.cluster.Members) == 1 {
		return
	}
	m := l.anyMember()
	m.Kill(l.t)
	l.startLoad()
	l.load.await(l.t, entriesForSnapshot)
	l.cutInstall("snapshot install", m)
	l.recover()
}

// cutInstall launches a member that needs a snapshot, and cuts it or all members soon after a step of the install.
func (l *life) cutInstall(during string, m *clustertest.Member) {
	steps := []string{"receiving database snapshot", "received and saved database snapshot", "applying snapshot"}
	step := steps[l.random.IntN(len(steps))]
	m.Launch(l.t)
	if !m.Log().Wait(harness.Context(l.t, clustertest.Timeout), step) {
		l.t.Fatalf("%s did not log %q", m, step)
	}
	l.pause(40 * time.Millisecond)
	l.cut(during, l.oneOrAll(m))
}

// replacement adds a learner, starts it, promotes it and removes another member, with a cut in each step.
func (l *life) replacement() {
	c, old := l.cluster, slices.Clone(l.cluster.Members)
	via, joiner := l.anyMember(), c.NewMember(l.t, harness.Troupe)
	l.giveVolume(joiner)
	added := l.cutCall("member add", via, func(ctx context.Context) error {
		_, err := via.API.MemberAdd(ctx, &pb.MemberAddRequest{PeerURLs: []string{joiner.PeerURL}, IsLearner: true})
		return err
	})
	l.recover()
	if added && l.listed(joiner) == nil {
		l.t.Fatalf("the acknowledged addition of %s is lost", joiner)
	}
	c.Announce(l.t, joiner, true)

	l.startLoad()
	if l.random.IntN(2) == 0 && l.load.revision() > 2*entriesForSnapshot {
		l.cutInstall("first snapshot", joiner)
	} else {
		joiner.Launch(l.t)
		l.pause(400 * time.Millisecond)
		l.cut("first start", l.oneOrAll(joiner))
	}
	l.start(old) // a member without a WAL asks them for the cluster
	l.recoverTogether()

	promoted := l.cutCall("member promote", via, func(ctx context.Context) error {
		_, err := via.API.MemberPromote(ctx, &pb.MemberPromoteRequest{ID: joiner.ID})
		return err
	})
	l.recoverTogether()
	if promoted && l.listed(joiner).GetIsLearner() {
		l.t.Fatalf("the acknowledged promotion of %s is lost", joiner)
	}
	c.Promote(l.t, joiner)
	l.removal(via, joiner)
}

// removal removes a member. One that a cluster of two needs for its quorum runs until the removal is certain.
func (l *life) removal(leaving, via *clustertest.Member) {
	c := l.cluster
	if len(c.Members) == 2 {
		c.Remove(l.t, leaving)
		l.cut("member remove", c.Members)
	} else {
		leaving.Kill(l.t)
		c.Members = c.Others(leaving)
		removed := l.cutCall("member remove", via, func(ctx context.Context) error {
			_, err := via.API.MemberRemove(ctx, &pb.MemberRemoveRequest{ID: leaving.ID})
			return err
		})
		c.Start(l.t)
		if removed && l.listed(leaving) != nil {
			l.t.Fatalf("the acknowledged removal of %s is lost", leaving)
		}
		c.Remove(l.t, leaving)
	}
	l.recoverTogether()
	if l.listed(leaving) != nil {
		l.t.Fatalf("%s is still a member", leaving)
	}
	l.volumes[leaving].discard()
}

// listed returns m as the cluster lists it, or nil.
func (l *life) listed(m *clustertest.Member) *pb.Member {
	var list *pb.MemberListResponse
	clustertest.Retry(l.t, "list the members", func(ctx context.Context) (err error) {
		list, err = l.cluster.Leader(l.t).API.MemberList(ctx, &pb.MemberListRequest{Linearizable: true})
		return err
	})
	for _, member := range list.Members {
		if slices.Contains(member.PeerURLs, m.PeerURL) {
			return member
		}
	}
	return nil
}
