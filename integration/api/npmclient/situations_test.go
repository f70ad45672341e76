//go:build long

package npmclient

import (
	"context"
	"fmt"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// trial is one library in one situation. The library and clientv3 both use a member that did not lead at its start.
type trial struct {
	*driver
	library library
	ctx     context.Context
	cluster *clustertest.Cluster
	member  *clustertest.Member
	client  *clientv3.Client
	prefix  string
	// first is the next revision at its start.
	first int64
}

var situations = []struct {
	name string
	run  func(trial)
}{
	{"burst", trial.burst},
	{"expiries", trial.expiries},
	{"large-value", trial.largeValue},
	{"large-list", trial.largeList},
	{"long-history", trial.longHistory},
	{"compacted-watch", trial.compactedWatch},
	{"leader-death", trial.leaderDeath},
}

// The libraries' own tests have neither bursts nor large answers, and so miss most differences between servers.
func TestLibraries_DoAsWellAsOnEtcd(t *testing.T) {
	all := libraries(t)
	for _, kind := range []harness.Kind{harness.Troupe, harness.Etcd} {
		t.Run(kind.String(), func(t *testing.T) {
			t.Parallel()
			c := clustertest.Start(t, clustertest.Options{Kinds: clustertest.Of(3, kind)})
			for _, l := range all {
				for _, s := range situations {
					t.Run(l.name+"/"+s.name, func(t *testing.T) { s.run(newTrial(t, c, l)) })
				}
			}
		})
	}
}

func newTrial(t *testing.T, c *clustertest.Cluster, l library) trial {
	m := c.Others(c.Leader(t))[0]
	r := trial{driver: l.start(t, m.Endpoint()), library: l, ctx: harness.Context(t, waitTimeout), cluster: c, member: m,
		client: m.Client(t), prefix: t.Name() + "/"}
	now, err := r.client.Get(r.ctx, r.prefix)
	must(t, err)
	r.first = now.Header.Revision + 1
	return r
}

func (r trial) key(i int) string { return fmt.Sprintf("%s%05d", r.prefix, i) }

func (r trial) together(count int, call func(i int) error) {
	var callers errgroup.Group
	callers.SetLimit(50)
	for i := range count {
		callers.Go(func() error { return call(i) })
	}
	must(r.t, callers.Wait())
}

func (r trial) write(keys, bytes int) {
	r.together(keys, func(i int) error {
		_, err := r.client.Put(r.ctx, r.key(i), strings.Repeat("v", bytes))
		return err
	})
}

// expectEvents wants the library to see the trial's events as clientv3 does.
func (r trial) expectEvents(count int) {
	var want []string
	for response := range r.client.Watch(r.ctx, r.prefix, clientv3.WithPrefix(), clientv3.WithRev(r.first)) {
		for _, e := range response.Events {
			want = append(want, fmt.Sprintf("%s %s %d", e.Type, e.Kv.Key, len(e.Kv.Value)))
		}
		if len(want) >= count {
			r.expect(want...)
			return
		}
	}
	r.t.Fatalf("clientv3 has seen %d of %d events", len(want), count)
}

func (r trial) expectList(keys, bytes int) {
	r.do("list", r.prefix, 0)
	for i := range keys {
		r.expect(fmt.Sprintf("key %s %d", r.key(i), bytes))
	}
}

func (r trial) burst() {
	r.do("watch", r.prefix, 0)
	r.write(100, 10)
	r.expectEvents(100)
}

func (r trial) expiries() {
	const leases = 30
	r.do("watch", r.prefix, 0)
	r.together(leases, func(i int) error {
		lease, err := r.client.Grant(r.ctx, 5)
		if err == nil {
			_, err = r.client.Put(r.ctx, r.key(i), "up", clientv3.WithLease(lease.ID))
		}
		return err
	})
	r.expectEvents(2 * leases)
}

func (r trial) largeValue() {
	const bytes = 1 << 20
	r.do("watch", r.prefix, 0)
	r.do("put", r.key(0), bytes)
	r.expectEvents(1)
	r.expectList(1, bytes)
}

func (r trial) largeList() {
	r.write(1000, 2000)
	r.expectList(1000, 2000)
}

// longHistory takes one response of etcd, and many of troupe.
func (r trial) longHistory() {
	r.write(900, 2000)
	r.do("watch", r.prefix, r.first)
	r.expectEvents(900)
}

// compactedWatch recovers as an application should: it lists the keys, and watches from there.
func (r trial) compactedWatch() {
	r.write(3, 10)
	_, err := r.client.Compact(r.ctx, r.first+2)
	must(r.t, err)
	r.do("watch", r.prefix, r.first)
	if !r.library.hidesCancellations {
		r.expect("cancelled")
	}
	r.expectList(3, 10)
	r.first += 3
	r.do("watch", r.prefix, r.first)
	r.write(1, 10)
	r.expectEvents(1)
}

// leaderDeath writes again only after the election, because etcd can lose a write with its leader.
func (r trial) leaderDeath() {
	r.do("watch", r.prefix, 0)
	r.do("put", r.key(0), 10)
	leader := r.cluster.Others(r.member)[0]
	r.cluster.MoveLeader(r.t, leader)
	leader.Kill(r.t)
	defer leader.Start(r.t)
	r.cluster.Leader(r.t)
	r.do("put", r.key(1), 10)
	r.expectEvents(2)
	r.expectList(2, 10)
}
