//go:build long

package operatorerrors

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

var (
	restartSeed  = flag.Uint64("sound.seed", 1, "seed of the first cluster; the others count up from it")
	restartCount = flag.Int("sound.restarts", 30, "number of restarts, of which each cluster gets ten")
)

const (
	restartsPerCluster = 10
	marker             = "a value that rots"
	syncDelay          = 150 * time.Millisecond
	// silenceTime outlasts a start's wait for peers that do not answer.
	silenceTime = 3 * time.Second
)

// trouble is the state of a member's peers while it starts.
type trouble string

const (
	noTrouble   trouble = "sound peers"
	slowPeers   trouble = "two slow peers"
	oneFrozen   trouble = "a frozen peer"
	bothFrozen  trouble = "two frozen peers"
	peerRestart trouble = "a peer that restarts too"
	// Damage stays, so only a cluster's last restart has it.
	knownDamage  trouble = "a peer that has found damage"
	hiddenDamage trouble = "a peer with damage that it has not found"
	// Both have the same wrong byte, so their data agrees, and differs from that of the sound member.
	commonDamage trouble = "two peers with damage that they have not found"
)

// readyTimes collects how long the starts took, by their trouble.
type readyTimes struct {
	mu    sync.Mutex
	times map[trouble][]time.Duration
}

// restarter is one cluster of TestSoundRestarts.
type restarter struct {
	*clustertest.Cluster
	dice
	t     *testing.T
	load  *clustertest.Workload
	ready *readyTimes
}

func TestSoundRestarts(t *testing.T) {
	harness.TroupeOnly(t, "etcd does not find the damage")
	harness.RequireSlowDisk(t)
	harness.RequireLastRelease(t)
	kind := chooseKind(t)
	ready := &readyTimes{times: map[trouble][]time.Duration{}}
	t.Cleanup(func() { ready.print(t) })
	seed := *restartSeed
	for left := *restartCount; left > 0; left -= restartsPerCluster {
		own := seed
		t.Run(fmt.Sprint("seed=", own), func(t *testing.T) {
			t.Parallel()
			printReplay(t, fmt.Sprintf("sound-restarts seed=%d count=%d", own, restartsPerCluster))
			newRestarter(t, own, kind, ready).play(own)
		})
		seed++
	}
}

func newRestarter(t *testing.T, seed uint64, kind harness.Kind, ready *readyTimes) *restarter {
	kinds := clustertest.Of(size, kind)
	if seed%4 == 0 {
		kinds[size-1] = harness.LastRelease
	}
	c := clustertest.Start(t, clustertest.Options{Kinds: kinds, SlowDisks: true})
	// The value gets a page of its own, which no other call reads.
	value := append([]byte(marker), make([]byte, os.Getpagesize())...)
	clustertest.Retry(t, "plant the marker", func(ctx context.Context) error {
		_, err := c.Members[0].API.Put(ctx, &pb.PutRequest{Key: []byte("marker"), Value: value})
		return err
	})
	c.Converge(t)
	return &restarter{c, dice{rand.New(rand.NewPCG(seed, 1))}, t, c.StartWorkload(t, seed), ready}
}

func (r *restarter) play(seed uint64) {
	for range restartsPerCluster - 1 {
		r.restart(pick(r.dice, noTrouble, slowPeers, slowPeers, oneFrozen, oneFrozen, bothFrozen, peerRestart))
		r.load.Progress(r.t, 3)
	}
	r.Converge(r.t)
	last := []trouble{knownDamage, hiddenDamage, commonDamage}[seed%3]
	r.restart(last)
	if last != commonDamage {
		r.load.Check(r.t)
		return
	}
	r.load.Stop()
	must(r.t, r.load.History.Check().Err())
}

// restart stops a member of the tested kind, and starts it again while its peers have some trouble.
func (r *restarter) restart(kind trouble) {
	tested := slices.DeleteFunc(slices.Clone(r.Members), func(m *clustertest.Member) bool {
		return m.Kind != r.Members[0].Kind
	})
	m := pick(r.dice, tested...)
	peers := r.Others(m)
	if r.oneIn(2) {
		slices.Reverse(peers)
	}
	r.t.Logf("%.3f s: %s restarts beside %s, of %v", r.load.History.Elapsed().Seconds(), m, kind, peers)
	if r.oneIn(4) {
		r.load.Compact(r.t)
	}
	r.stop(m)
	if r.oneIn(2) {
		r.load.Progress(r.t, 5)
	}
	if r.oneIn(4) {
		r.load.Compact(r.t)
	}
	r.startBeside(m, kind, peers)
}

func (r *restarter) stop(m *clustertest.Member) {
	if r.oneIn(2) {
		m.Kill(r.t)
	} else {
		m.Terminate(r.t)
	}
}

func (r *restarter) startBeside(m *clustertest.Member, kind trouble, peers []*clustertest.Member) {
	switch kind {
	case noTrouble:
	case slowPeers:
		for _, peer := range peers {
			peer.SetSyncDelay(syncDelay)
			defer peer.SetSyncDelay(0)
		}
	case oneFrozen:
		peers[0].Freeze(r.t)
		defer peers[0].Thaw()
	case bothFrozen:
		peers[0].Freeze(r.t)
		peers[1].Freeze(r.t)
		defer peers[1].Thaw()
	case peerRestart:
		r.stop(peers[0])
		peers[0].Launch(r.t)
		defer peers[0].WaitReady(r.t)
	case knownDamage:
		peers[0].DamageValue(r.t, []byte(marker))
	case hiddenDamage:
		peers[0].DamageValueUnnoticed(r.t, []byte(marker))
	case commonDamage:
		peers[0].DamageValueUnnoticed(r.t, []byte(marker))
		peers[1].DamageValueUnnoticed(r.t, []byte(marker))
	}
	began := time.Now()
	m.Launch(r.t)
	switch kind {
	case commonDamage:
		r.requireStays(m) // the peers may leave, so it need not get a quorum
		return
	case bothFrozen:
		r.requireStays(m)
		began = time.Now()
		peers[0].Thaw()
	default:
	}
	m.WaitReady(r.t)
	r.ready.add(kind, time.Since(began))
	if kind == hiddenDamage {
		peers[0].DamageValue(r.t, []byte(marker)) // it does not count as live, so it must not go on leading
	}
}

func (r *restarter) requireStays(m *clustertest.Member) {
	select {
	case <-m.Exited():
		r.t.Fatalf("the sound member %s has exited:\n%s", m, m.Log().Ending())
	case <-time.After(silenceTime):
	}
}

func (r *readyTimes) add(kind trouble, took time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.times[kind] = append(r.times[kind], took.Round(time.Millisecond))
}

func (r *readyTimes) print(t *testing.T) {
	for _, kind := range slices.Sorted(maps.Keys(r.times)) {
		times := slices.Sorted(slices.Values(r.times[kind]))
		t.Logf("%3d starts beside %s: ready after %v (median), %v at most",
			len(times), kind, times[len(times)/2], slices.Max(times))
	}
}
