//go:build long

package soak

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/integration/campaign/storm"
	"troupe/integration/harness"
)

var (
	minutes = flag.Uint("soak.minutes", 0, "length of the run; it has at least eight rounds, which take four minutes")
	seed    = flag.Uint64("soak.seed", 1, "seed of the clients' choices")
)

const (
	// A round has between loadMin and loadMax of load.
	loadMin = 12 * time.Second
	loadMax = 50 * time.Second
	// waitTimeout bounds each wait, on a machine that runs other tests too.
	waitTimeout = 3 * time.Minute
	// pauseLength outlasts the timeouts of the connections between members.
	pauseLength = 7 * time.Second
)

func TestSoak(t *testing.T) {
	program, err := harness.BinaryPath(harness.Troupe)
	must(t, err)
	r := startRig(t, program)
	r.soak(t, time.Duration(*minutes)*time.Minute)
	for _, p := range r.processes {
		if err := p.leaks(); err != nil {
			t.Errorf("%s leaks:\n%v\n%s", p.name, err, p.explain())
		}
	}
	r.cluster.Converge(t)
	r.stopLastingClients()
	r.awaitIdleGauges(t)
	for _, p := range r.processes {
		if p.isMember {
			p.checkStuckGoroutines(t)
		}
	}
}

func TestInjectedLeak(t *testing.T) {
	program, err := harness.BuildWithMistake("leaked-timer")
	must(t, err)
	r := startRig(t, program)
	r.soak(t, 0)
	p := r.processes[0]
	if err := p.leaks(); err == nil || !strings.Contains(err.Error(), heapKiB.name) {
		t.Errorf("want a leak of the heap, got %v", err)
	}
	if text := p.explain(); !strings.Contains(text, "api.(*Server).read") {
		t.Errorf("the profiles do not name the leaking function:\n%s", text)
	}
}

// soak runs the rounds, and measures after each.
func (r *rig) soak(t *testing.T, length time.Duration) {
	t.Logf("seed %d", *seed)
	seeds := rand.New(rand.NewPCG(*seed, 0))
	load := min(max(length/(2*roundsMin), loadMin), loadMax)
	began := time.Now()
	defer func() {
		for _, p := range r.processes {
			t.Log(p.series())
		}
	}()
	var rounds []map[string]int
	for round := 0; round < roundsMin || time.Since(began) < length; round++ {
		successes, failures := r.runRound(t, round, load, seeds).Results()
		rounds = append(rounds, successes)
		r.settle(t)
		for _, p := range r.processes {
			p.measure(t)
		}
		t.Logf("round %d, after %v: %s", round, time.Since(began).Round(time.Second), r.processes[0].latest())
		if len(failures) > 0 {
			t.Logf("%d calls failed: %.200q", len(failures), failures[:min(len(failures), 3)])
		}
	}
	r.checkActivity(t, rounds[len(rounds)/2:])
}

func (r *rig) runRound(t *testing.T, round int, load time.Duration, seeds *rand.Rand) *storm.Tally {
	// A long run shares the machine with other tests, so its clients are slower.
	tally, stop := r.startClients(t.Context(), seeds, min(int(load/loadMin), 3))
	defer stop()
	members := r.cluster.Members
	time.Sleep(load / 2)
	r.cluster.MoveLeader(t, members[round%len(members)])
	time.Sleep(load / 2)
	if round%len(members) == 0 {
		last := members[len(members)-1]
		last.Freeze(t)
		defer last.Thaw()
		time.Sleep(pauseLength)
		r.cluster.AdvanceLog(t, logEntriesMax)
	}
	return tally
}

// settle removes what the round's clients have left, so that all rounds are measured in the same state.
func (r *rig) settle(t *testing.T) {
	r.cluster.Live(t) // fails if a member has exited
	api := r.cluster.Members[0].API
	await(t, "the leases expire", func(ctx context.Context) error {
		list, err := api.LeaseLeases(ctx, &pb.LeaseLeasesRequest{})
		if n := len(list.GetLeases()); n > len(r.cluster.Members) {
			return fmt.Errorf("%d are left", n)
		}
		return err
	})
	await(t, "delete the users and roles", func(ctx context.Context) error { return deleteGuests(ctx, api) })
	// A member lists the last MiB of created and deleted keys. With short keys that list grows for many minutes, by
	// thousands of objects, and is then halved. These few long ones replace it.
	await(t, "put long keys", func(ctx context.Context) error {
		_, err := api.Txn(ctx, putAll(strings.Repeat("k", 8000), 100))
		return err
	})
	await(t, "delete the keys", func(ctx context.Context) error {
		_, err := api.DeleteRange(ctx, &pb.DeleteRangeRequest{Key: []byte{0}, RangeEnd: []byte{0}})
		return err
	})
	r.awaitMirror(t)
	r.cluster.AdvanceLog(t, logEntriesMax)
	await(t, "compact", func(ctx context.Context) error {
		put, err := api.Put(ctx, &pb.PutRequest{Key: []byte("last")})
		if err == nil {
			_, err = api.Compact(ctx, &pb.CompactionRequest{Revision: put.Header.Revision, Physical: true})
		}
		return err
	})
	for _, m := range r.cluster.Members {
		await(t, m.Name+" drops the history that it keeps for watches", func(ctx context.Context) error {
			sample, err := storm.LookAt(ctx, m.Server)
			if err == nil && sample.Gauges["troupe_watch_history_kept_bytes"] > 0 {
				return errors.New("it has some")
			}
			return err
		})
	}
}

// awaitMirror shows that the mirror still works.
func (r *rig) awaitMirror(t *testing.T) {
	key := fmt.Sprint(churnPrefix, time.Now().UnixNano())
	await(t, "put a key for the mirror", func(ctx context.Context) error {
		_, err := r.cluster.Members[0].API.Put(ctx, &pb.PutRequest{Key: []byte(key)})
		return err
	})
	await(t, "the mirror copies the key", func(ctx context.Context) error {
		found, err := r.destination.Get(ctx, key, clientv3.WithCountOnly())
		if err == nil && found.Count == 0 {
			return errors.New("it is missing")
		}
		return err
	})
}

// checkActivity requires that the load and the members' own duties have really run.
func (r *rig) checkActivity(t *testing.T, rounds []map[string]int) {
	total := map[string]int{}
	for _, successes := range rounds {
		for name, n := range successes {
			total[name] += n
		}
	}
	t.Logf("successes in the second half: %v", total)
	total["snapshot"] += total["abandoned snapshot"]
	for _, name := range mustSucceed {
		if total[name] == 0 {
			t.Errorf("%q never succeeded in the second half", name)
		}
	}
	backedUp := 0.0
	for i, m := range r.cluster.Members {
		t.Logf("%s has used %.0f s of CPU, and received %d snapshots", m.Name,
			m.Metric(t, "process_cpu_seconds_total"), m.SnapshotsReceived(t))
		backedUp += m.Metric(t, "troupe_archive_revision")
		for _, q := range []quantity{walFiles, snapshotFiles, backupFiles} {
			if slices.Max(r.processes[i].values(q)) == 0 {
				t.Errorf("%s never had any %s", m.Name, q.name)
			}
		}
	}
	if backedUp == 0 {
		t.Error("the continuous backup is empty")
	}
}

// clusterGauges need not be 0 without clients. They belong to features that the storm's member does not use.
var clusterGauges = []string{
	"etcd_network_active_peers", "troupe_archive_*", "troupe_backup_*", "troupe_tls_certificate_expiry_timestamp_seconds",
}

func (r *rig) awaitIdleGauges(t *testing.T) {
	for _, m := range r.cluster.Members {
		await(t, "the gauges of "+m.Name+" return to 0", func(ctx context.Context) error {
			sample, err := storm.LookAt(ctx, m.Server)
			if err != nil {
				return err
			}
			if busy := sample.BusyGauges(clusterGauges...); len(busy) > 0 {
				return errors.New(strings.Join(busy, "\n"))
			}
			return nil
		})
	}
}

// await repeats an attempt until it succeeds. It pauses longer than clustertest.Retry, to save CPU.
func await(t *testing.T, what string, attempt func(context.Context) error) {
	t.Helper()
	harness.Eventually(t, waitTimeout, what, func() error {
		ctx, cancel := context.WithTimeout(t.Context(), waitTimeout/4)
		defer cancel()
		err := attempt(ctx)
		if err != nil {
			time.Sleep(time.Second)
		}
		return err
	})
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
