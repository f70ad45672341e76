package hashcheck

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"troupe/proto"
	"troupe/raftactor/transport/peerapi"
)

type ids = []proto.MemberID

// fakeCluster has one letter per member, starting with member 1, the local one. A lower-case letter is a hash. Capitals
// are members that are Unreachable, at another Compaction, Ahead of the cluster, or Lagging with a different old hash.
type fakeCluster struct {
	members func() string
	asked   atomic.Int64
	alarms  ids
}

func (c *fakeCluster) Peers() (peers []proto.Member) {
	for i := 1; i < len(c.members()); i++ {
		peers = append(peers, proto.Member{ID: proto.MemberID(i + 1), PeerURLs: []string{"broken", strconv.Itoa(i)}})
	}
	return peers
}

func (c *fakeCluster) hash(member int, revision proto.Revision) peerapi.Hash {
	return peerapi.Hash{Sum: uint32(c.members()[member]), Revision: revision, Compacted: 2, Current: 9}
}

func (c *fakeCluster) HashKV(context.Context, proto.Revision) (peerapi.Hash, error) {
	return c.hash(0, 9), nil
}

func (c *fakeCluster) PeerHashKV(_ context.Context, url string, revision proto.Revision) (peerapi.Hash, error) {
	i, err := strconv.Atoi(url)
	if err != nil {
		return peerapi.Hash{}, err
	}
	c.asked.Add(1)
	h := c.hash(i, revision)
	switch {
	case h.Sum == 'U', h.Sum == 'L' && revision > 5:
		err = errors.New("no hash")
	case h.Sum == 'C':
		h.Compacted++
	case h.Sum == 'A':
		h.Sum, h.Current = 'a', 11
	}
	return h, err
}

func (c *fakeCluster) CompactionHashes(context.Context) ([]peerapi.Hash, error) {
	return []peerapi.Hash{c.hash(0, 5), c.hash(0, 8)}, nil
}

func (c *fakeCluster) Revisions(context.Context) (current, compacted proto.Revision, err error) {
	return 10, 3, nil
}

func (c *fakeCluster) RaiseAlarm(_ context.Context, id proto.MemberID) error {
	c.alarms = append(c.alarms, id)
	return nil
}

func TestChecks(t *testing.T) {
	for members, want := range map[string]struct {
		initial              error
		periodic, compaction ids
	}{
		"a": {}, "aaa": {}, "aUU": {}, "aCC": {},
		"aab":   {nil, ids{3}, ids{3}},
		"baa":   {ErrInconsistent, ids{1}, ids{1}},
		"abU":   {ErrInconsistent, ids{2}, ids{0}},
		"abc":   {ErrInconsistent, ids{2, 3}, ids{0}},
		"aabb":  {ErrInconsistent, ids{3, 4}, ids{0}},
		"abaca": {nil, ids{2, 4}, ids{2, 4}},
		"aaA":   {nil, ids{3}, nil},
		"aaL":   {nil, nil, ids{3}},
	} {
		t.Run(members, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cluster := &fakeCluster{members: func() string { return members }}
				c := &Checker{Self: 1, Cluster: cluster}
				if err := c.Initial(t.Context()); !errors.Is(err, want.initial) {
					t.Errorf("initial: %v, want %v", err, want.initial)
				}
				if err := c.Periodic(t.Context()); err != nil || !slices.Equal(cluster.alarms, want.periodic) {
					t.Errorf("periodic: alarms %v, %v; want %v", cluster.alarms, err, want.periodic)
				}
				cluster.alarms = nil
				if err := c.Compactions(t.Context()); err != nil || !slices.Equal(cluster.alarms, want.compaction) {
					t.Errorf("compaction: alarms %v, %v; want %v", cluster.alarms, err, want.compaction)
				}
			})
		})
	}
}

func TestChecks_LogTheirEnd(t *testing.T) {
	for members, want := range map[string][]string{
		"a":   {"checking passed", `"number-of-peers-checked":0,"message":"finished peer corruption check"`},
		"aaa": {`"number-of-peers-checked":2,"message":"successfully checked hash on whole cluster"`},
		"aaU": {`"number-of-peers-checked":1,"number-of-peers":2,"message":"skipped revision`},
		"baa": {"initial corruption checking failed", `"corrupt-member-name":"self"`, "delete no member's data"},
		"aUC": {"inconclusive"},
	} {
		synctest.Test(t, func(t *testing.T) {
			var log strings.Builder
			c := &Checker{Self: 1, Name: "self", Cluster: &fakeCluster{members: func() string { return members }},
				Log: zerolog.New(zerolog.SyncWriter(&log))}
			err := errors.Join(c.Initial(t.Context()), c.Periodic(t.Context()), c.Compactions(t.Context()))
			for _, text := range append(want, "finished peer corruption check", "finished compaction hash check") {
				if !strings.Contains(log.String(), text) {
					t.Errorf("%s: %v; the log lacks %s:\n%s", members, err, text, &log)
				}
			}
		})
	}
}

func TestChecks_IgnoreATransientMismatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var began time.Time
		cluster := &fakeCluster{members: func() string {
			if time.Since(began) < recheckPause {
				return "baa"
			}
			return "aaa"
		}}
		c := &Checker{Self: 1, Cluster: cluster}
		for _, check := range []func(context.Context) error{c.Initial, c.Periodic} {
			began = time.Now()
			if err := check(t.Context()); err != nil || len(cluster.alarms) > 0 {
				t.Errorf("alarms %v, %v", cluster.alarms, err)
			}
		}
	})
}

func TestCompactions_AreVerifiedOnce(t *testing.T) {
	cluster := &fakeCluster{members: func() string { return "aaa" }}
	c := &Checker{Self: 1, Cluster: cluster}
	for range 2 {
		if err := c.Compactions(t.Context()); err != nil || cluster.asked.Load() != 2 {
			t.Errorf("%d requests to two peers, %v", cluster.asked.Load(), err)
		}
	}
}
