//go:build slow

package auto

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
	"troupe/integration/internal/history"
)

var (
	rounds    = flag.Int("wipes.rounds", 2, "how often a member is wiped")
	megabytes = flag.Int("wipes.megabytes", 1, "the size of the data")
	seed      = flag.Uint64("wipes.seed", 1, "chooses the members, and the steps at which they are killed")
	leaseTTL  = flag.Int64("wipes.ttl", 30, "of the clients' leases, in seconds")
	defaults  = flag.Bool("wipes.defaults", false, "keep the default delay of a promotion")
)

// steps are log lines of a member that rejoins, or "" for its launch.
var steps = []string{"", "this member has no data yet", "made a new data directory", "peer became active",
	"has caught up as a learner"}

// TestWipes wipes one member of three after the other, under load from clients with default settings. In all rounds but
// every fourth, it kills that member, the leader or both at a random step. It reports how long the member took to vote.
func TestWipes(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	args := []string{auto, "--auto-compaction-mode=revision", "--auto-compaction-retention=100000"}
	if !*defaults {
		args = append(args, promoteEarly)
	}
	c := clustertest.Start(t, clustertest.Options{Args: args})
	random, load := rand.New(rand.NewPCG(*seed, 0)), startLoad(t, c)
	var took []time.Duration
	for round := 1; round <= *rounds && !t.Failed(); round++ {
		m := c.Members[random.IntN(len(c.Members))]
		wipe(t, m)
		began := time.Now()
		m.Launch(t)
		victims := []*clustertest.Member{m, clustertest.LeaderAmong(t, c.Others(m)...)}
		victims = [][]*clustertest.Member{nil, victims, victims[1:], victims[:1]}[round%4]
		step, delay := steps[random.IntN(len(steps))], time.Duration(random.ExpFloat64()*float64(150*time.Millisecond))
		if step != "" && victims != nil {
			awaitLogOrVote(t, m, step)
		}
		time.Sleep(delay) // places the kill; nothing relies on it
		for _, victim := range victims {
			victim.Kill(t)
		}
		for _, victim := range victims {
			victim.Launch(t)
		}
		awaitPage(t, m, "/readyz", "200 ok")
		took = append(took, time.Since(began))
		awaitVoters(t, "filler/0", c.Members...)
		t.Logf("round %d: %s votes after %v; killed %v at %q", round, m.Name, took[round-1].Round(time.Millisecond),
			victims, step)
		load.progress(t)
	}
	load.check(t)
	c.Converge(t)
	slices.Sort(took)
	t.Logf("%d wipes at %d MB: the median is %v, the maximum %v", len(took), c.Members[0].Status(t).DbSizeInUse/1e6,
		took[len(took)/2].Round(time.Millisecond), took[len(took)-1].Round(time.Millisecond))
}

// awaitLogOrVote does not insist on a step that a fast member skips.
func awaitLogOrVote(t *testing.T, m *clustertest.Member, text string) {
	t.Helper()
	for deadline := time.Now().Add(clustertest.Timeout); time.Now().Before(deadline); {
		ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
		reached := m.Log().Wait(ctx, text) || m.Log().Contains("ready to serve client requests")
		if cancel(); reached {
			return
		}
	}
	t.Fatalf("%s does not get to %q", m, text)
}

// load is clients that list all members and have no other option. Each keeps a lease alive, watches and writes.
type load struct {
	calls   *history.Recorder
	clients []*clientv3.Client
	leases  []clientv3.LeaseID
	stop    context.CancelFunc
	running sync.WaitGroup
	// written counts each client's acknowledged writes. Its keys are numbered, and it repeats a write until it succeeds.
	written []atomic.Int64
}

func startLoad(t *testing.T, c *clustertest.Cluster) *load {
	t.Helper()
	const clients, valueBytes = 12, 10_000
	ctx, stop := context.WithCancel(t.Context())
	l := &load{stop: stop, written: make([]atomic.Int64, clients)}
	l.calls = history.NewRecorder(history.Options{Prefix: "client/", UnrecordedCompactions: true})
	t.Cleanup(l.running.Wait)
	var endpoints []string
	for _, m := range c.Members {
		endpoints = append(endpoints, m.URL)
	}
	for i := range clients {
		client, err := clientv3.New(clientv3.Config{Endpoints: endpoints, Logger: zap.NewNop(),
			DialOptions: l.calls.DialOptions(fmt.Sprint("client ", i))})
		must(t, err)
		t.Cleanup(func() { _ = client.Close() })
		l.clients = append(l.clients, client)
	}
	filler := rand.NewChaCha8([32]byte{})
	for i := range *megabytes * 1e6 / valueBytes {
		value := make([]byte, valueBytes)
		_, _ = filler.Read(value)
		clustertest.Retry(t, "fill the database", func(ctx context.Context) error {
			_, err := l.clients[0].Put(ctx, fmt.Sprint("filler/", i), string(value))
			return err
		})
	}
	for i, client := range l.clients {
		lease, err := client.Grant(harness.Context(t, clustertest.Timeout), *leaseTTL)
		must(t, err)
		renewals, err := client.KeepAlive(ctx, lease.ID)
		must(t, err)
		l.leases = append(l.leases, lease.ID)
		l.running.Go(func() {
			for range renewals { // only the end counts
			}
			if ctx.Err() == nil {
				t.Errorf("client %d has lost its lease", i)
			}
		})
		l.running.Go(func() {
			for response := range client.Watch(ctx, prefixOf(i), clientv3.WithPrefix()) {
				if err := response.Err(); err != nil && ctx.Err() == nil {
					t.Errorf("client %d has lost its watch: %v", i, err)
				}
			}
		})
		l.running.Go(func() { l.write(ctx, i) })
	}
	return l
}

func prefixOf(client int) string { return fmt.Sprintf("client/%d/", client) }

func (l *load) write(ctx context.Context, i int) {
	for pace := time.Tick(40 * time.Millisecond); ctx.Err() == nil; <-pace {
		attempt, cancel := context.WithTimeout(ctx, 2*time.Second)
		if _, err := l.clients[i].Put(attempt, fmt.Sprint(prefixOf(i), l.written[i].Load()), ""); err == nil {
			l.written[i].Add(1)
		}
		cancel()
	}
}

// progress waits until every client has written again.
func (l *load) progress(t *testing.T) {
	t.Helper()
	for i := range l.clients {
		before := l.written[i].Load()
		clustertest.Retry(t, "the clients write", func(context.Context) error {
			if l.written[i].Load() == before {
				return fmt.Errorf("client %d has not", i)
			}
			return nil
		})
	}
}

func (l *load) check(t *testing.T) {
	t.Helper()
	ctx := harness.Context(t, clustertest.Timeout)
	for i, client := range l.clients {
		left, err := client.TimeToLive(ctx, l.leases[i])
		if must(t, err); left.TTL < 0 {
			t.Errorf("the lease of client %d has ended", i)
		}
		_, err = client.Get(ctx, prefixOf(i), clientv3.WithPrefix())
		must(t, err)
	}
	l.stop()
	l.running.Wait()
	result := l.calls.Check()
	must(t, result.Err())
	t.Log(result)
}
