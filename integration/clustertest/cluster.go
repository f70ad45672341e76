package clustertest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/harness"
	"troupe/integration/testpki"
)

const (
	// Timeout bounds every wait for a condition.
	Timeout = 60 * time.Second
	// attemptTimeout bounds one attempt of a call, which a leader change may leave unanswered.
	attemptTimeout = 5 * time.Second
	retryPause     = 50 * time.Millisecond
	// logLines is how much of each member's log a failed test prints.
	logLines = 40
)

// Options describe a cluster. The zero value is three troupe members with default settings.
type Options struct {
	// Kinds has one element per member.
	Kinds []harness.Kind
	// Args and Env apply to every member, including those added later.
	Args, Env []string
	// Partitions puts a proxy in front of each peer port. Cut, Isolate, Refuse and AcceptAndClose need it. The proxy of
	// a dead member still accepts connections, so only Refuse causes a fast failover.
	Partitions bool
	// Delay is the one-way latency between members. It implies Partitions.
	Delay time.Duration
	// CA turns on mutual TLS for clients and peers. It cannot be combined with Partitions.
	CA *testpki.CA
	// SlowDisks makes each member's SetSyncDelay and SetDiskFull work, or skips the test where they cannot.
	SlowDisks bool
	// SoundFiles fails the test if a member ever reports damage.
	SoundFiles bool
}

// Of returns Options.Kinds for n members of one kind.
func Of(n int, kind harness.Kind) []harness.Kind { return slices.Repeat([]harness.Kind{kind}, n) }

// Cluster is a set of member processes that end with the test.
type Cluster struct {
	// Members lists the current members, running or not, oldest first.
	Members []*Member

	options  Options
	network  *network
	workload *Workload // nil unless one is running
	created  int
	// loginVoter issues root's tokens for learners, which refuse logins. It is nil until EnableAuth.
	loginVoter atomic.Pointer[API]
}

// Start starts a new cluster and waits until it has a leader.
func Start(t testing.TB, o Options) *Cluster {
	t.Helper()
	c := New(t, o)
	c.Start(t)
	return c
}

// Grow is Start for a cluster with a long election timeout. It starts one member and adds the others, because only a
// sole voter becomes leader without waiting for that timeout. It turns --strict-reconfig-check off.
func Grow(t testing.TB, o Options) *Cluster {
	t.Helper()
	kinds := o.Kinds
	if len(kinds) == 0 {
		kinds = Of(3, harness.Troupe)
	}
	o.Kinds, o.Args = kinds[:1], slices.Concat(o.Args, []string{"--strict-reconfig-check=false"})
	c := Start(t, o)
	for _, kind := range kinds[1:] {
		c.Add(t, kind)
	}
	c.Leader(t)
	return c
}

// New prepares a cluster without starting it, so that a test can set each member's flags, environment or data.
func New(t testing.TB, o Options) *Cluster {
	t.Helper()
	if len(o.Kinds) == 0 {
		o.Kinds = Of(3, harness.Troupe)
	}
	o.Partitions = o.Partitions || o.Delay > 0
	if o.Partitions && o.CA != nil {
		t.Fatal("the partition proxies do not support TLS")
	}
	if o.SlowDisks {
		harness.RequireSlowDisk(t)
	}
	c := &Cluster{options: o, network: newNetwork()}
	for _, kind := range o.Kinds {
		c.Members = append(c.Members, c.NewMember(t, kind))
	}
	for _, m := range c.Members {
		m.bootstrap = []string{"--initial-cluster", c.InitialCluster()}
	}
	return c
}

// NewMember reserves a name, ports and a data directory for a member that is not yet part of the cluster.
func (c *Cluster) NewMember(t testing.TB, kind harness.Kind) *Member {
	t.Helper()
	c.created++
	s, err := harness.NewServer(harness.Options{
		Kind: kind, Env: c.options.Env, Dir: t.TempDir() + "/data", CA: c.options.CA, SlowDisk: c.options.SlowDisks,
	})
	if err != nil {
		t.Fatalf("prepare %s: %v", kind, err)
	}
	t.Cleanup(s.Close)
	if c.options.SoundFiles {
		s.ForbidDamageReports(t)
	}
	m := &Member{Server: s, Name: fmt.Sprint("m", c.created), PeerURL: s.PeerURL, conn: c.dial(t, s), cluster: c}
	m.API = apiOver(m.conn)
	if c.options.Partitions {
		m.PeerURL = c.network.startProxy(t, m)
	}
	t.Cleanup(func() {
		m.checkNoPanic(t)
		if t.Failed() && m.Log() != nil && (m.Running() || slices.Contains(c.Members, m)) {
			t.Logf("log of %s, ID %x:\n%s", m, m.ID, m.Log().Tail(logLines))
		}
		m.requireRunning(t)
	})
	return m
}

// InitialCluster returns the value of --initial-cluster for the current members.
func (c *Cluster) InitialCluster() string {
	var pairs []string
	for _, m := range c.Members {
		pairs = append(pairs, m.Name+"="+m.PeerURL)
	}
	return strings.Join(pairs, ",")
}

// Start launches all members that are not running, then waits until they are ready and have a leader.
func (c *Cluster) Start(t testing.TB) {
	t.Helper()
	for _, m := range c.Members {
		m.requireRunning(t)
		if !m.Running() {
			m.Launch(t)
		}
	}
	for _, m := range c.Members {
		if !m.serving {
			m.WaitReady(t)
		}
	}
	c.Leader(t)
}

// Live returns the members that are ready and not stopped, frozen or isolated.
func (c *Cluster) Live(t testing.TB) (live []*Member) {
	t.Helper()
	for _, m := range c.Members {
		m.requireRunning(t)
		if m.serving && !m.frozen && !m.isolated {
			live = append(live, m)
		}
	}
	return live
}

// Others returns all members except the given ones.
func (c *Cluster) Others(except ...*Member) []*Member {
	return slices.DeleteFunc(slices.Clone(c.Members), func(m *Member) bool { return slices.Contains(except, m) })
}

// Leader waits until all live members name the same live member as their leader, and returns it.
func (c *Cluster) Leader(t testing.TB) *Member {
	t.Helper()
	return LeaderAmong(t, c.Live(t)...)
}

// LeaderAmong waits until the given members name one of themselves as their leader, and returns it.
func LeaderAmong(t testing.TB, members ...*Member) (leader *Member) {
	t.Helper()
	Retry(t, "agree on a leader", func(context.Context) error {
		var named []uint64
		for _, m := range members {
			named = append(named, m.Status(t).Leader)
		}
		for _, leader = range members {
			if slices.Min(named) == leader.ID && slices.Max(named) == leader.ID {
				return nil
			}
		}
		return fmt.Errorf("%v name the leaders %x", members, named)
	})
	return leader
}

// MoveLeader makes the given member the leader.
func (c *Cluster) MoveLeader(t testing.TB, to *Member) {
	t.Helper()
	Retry(t, "move the leader to "+to.String(), func(ctx context.Context) error {
		leader := c.Leader(t)
		if leader == to {
			return nil
		}
		_, err := leader.API.MoveLeader(ctx, &pb.MoveLeaderRequest{TargetID: to.ID})
		return errors.Join(fmt.Errorf("%s leads", leader), err)
	})
}

// Converge waits until the live members have applied everything committed before the call, requires their HashKV to be
// equal, and returns it. Learners do not serve HashKV and are not compared. Writes may continue meanwhile.
func (c *Cluster) Converge(t testing.TB) (want harness.Hash) {
	t.Helper()
	c.waitApplied(t)
	Retry(t, "hash one revision on all members", func(context.Context) error {
		ctx := harness.Context(t, Timeout) // on a busy machine the hashes together outlast an attempt
		live := slices.DeleteFunc(c.Live(t), func(m *Member) bool { return m.Status(t).IsLearner })
		request := &pb.HashKVRequest{}
		for i, m := range live {
			r, err := m.API.HashKV(ctx, request)
			if err != nil {
				return fmt.Errorf("%s: %w", m, err)
			}
			revision := cmp.Or(r.HashRevision, request.Revision, r.Header.Revision) // etcd 3.5 does not say
			got := harness.Hash{Revision: revision, Compacted: r.CompactRevision, Hash: r.Hash}
			switch {
			case i == 0:
				want = got
				// Asked for the compacted revision by number, a member may return a hash cached before the compaction.
				if got.Revision > got.Compacted {
					request.Revision = got.Revision
				}
				c.waitApplied(t)
			case got.Revision != want.Revision || got.Compacted != want.Compacted:
				return fmt.Errorf("%s is at %+v, %s at %+v", live[0], want, m, got)
			case got != want:
				t.Fatalf("HashKV differs: %s has %+v, %s has %+v", live[0], want, m, got)
			}
		}
		return nil
	})
	return want
}

// waitApplied waits until the live members have applied everything committed before the call.
func (c *Cluster) waitApplied(t testing.TB) {
	t.Helper()
	var index uint64
	Retry(t, "read the commit index", func(ctx context.Context) error {
		leader := c.Leader(t)
		// A new leader knows the commit index only once it can serve a linearizable read.
		_, err := leader.API.MemberList(ctx, &pb.MemberListRequest{Linearizable: true})
		index = leader.Status(t).RaftIndex
		return err
	})
	for _, m := range c.Live(t) {
		Retry(t, m.String()+" catches up", func(context.Context) error {
			if applied := m.Status(t).RaftAppliedIndex; applied < index {
				return fmt.Errorf("applied index %d, want %d", applied, index)
			}
			return nil
		})
	}
}

// Retry calls attempt, each time with a short deadline, until it returns nil. It fails the test after Timeout.
func Retry(t testing.TB, what string, attempt func(context.Context) error) {
	t.Helper()
	harness.Eventually(t, Timeout, what, func() error {
		ctx, cancel := context.WithTimeout(t.Context(), attemptTimeout)
		defer cancel()
		err := attempt(ctx)
		if err != nil {
			time.Sleep(retryPause)
		}
		return err
	})
}

// AwaitSuccession waits until a restored cluster writes to its archive, which must first be silent for two minutes.
func (c *Cluster) AwaitSuccession(t testing.TB) {
	t.Helper()
	harness.Eventually(t, 2*time.Minute+Timeout, "the restored cluster's backup", func() error {
		for _, m := range c.Members {
			if m.Metric(t, "troupe_archive_restorable") == 1 {
				return nil
			}
		}
		time.Sleep(time.Second)
		return errors.New("it has not begun")
	})
}
