//go:build long

package powercut

import (
	"math/rand/v2"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// singleMemberEvery makes each seed that it divides a cluster of one, where no other member covers up a loss.
const singleMemberEvery = 4

// quick shortens elections, and makes snapshots and the steps of a compaction frequent.
var quick = []string{
	"--heartbeat-interval=30", "--election-timeout=300", "--strict-reconfig-check=false", "--snapshot-count=50",
	"--snapshot-catchup-entries=10", "--wal-catchup-bytes=-1", "--max-wals=2", "--compaction-batch-limit=10",
	"--backend-batch-interval=50ms",
}

// life is one cluster and the cuts that it goes through. The seed decides their order, victims and delays.
type life struct {
	t       *testing.T
	random  *rand.Rand
	cluster *clustertest.Cluster
	ledger  *ledger
	volumes map[*clustertest.Member]*volume
	// archive holds the continuous backup. It loses power when all members do.
	archive *volume
	// spare takes backups and restores, and restored runs on it.
	spare    *volume
	restored *clustertest.Cluster
	// compacted is the highest acknowledged compaction.
	compacted int64
	stopLoad  func()
	cuts      map[string]int
	total     int
	last      string
}

func newLife(t *testing.T, seed uint64) *life {
	harness.TroupeCtlPath(t) // builds it before any member runs
	l := &life{
		t: t, random: rand.New(rand.NewPCG(seed, 0)), ledger: newLedger(seed), archive: newVolume(t), spare: newVolume(t),
		volumes: map[*clustertest.Member]*volume{}, cuts: map[string]int{}, stopLoad: func() {},
	}
	size, flags := 3, slices.Concat(quick, []string{"--backup-url", l.archiveURL(), "--backup-flush-interval=50ms",
		"--backup-base-interval=2s", "--backup-retention=5s"})
	if seed%singleMemberEvery == 0 {
		size = 1
	}
	if *noFsync {
		flags = append(flags, "--unsafe-no-fsync")
	}
	l.cluster = clustertest.New(t, clustertest.Options{
		Kinds: clustertest.Of(size, harness.Troupe), Args: flags, SoundFiles: true,
	})
	for _, m := range l.cluster.Members {
		l.giveVolume(m)
	}
	l.restored = clustertest.New(t, clustertest.Options{
		Kinds: clustertest.Of(1, harness.Troupe), Args: quick, SoundFiles: true,
	})
	l.restored.Members[0].Dir = filepath.Join(l.spare.dir, "data")
	return l
}

func (l *life) archiveURL() string { return filepath.Join(l.archive.dir, "archive") }

func (l *life) giveVolume(m *clustertest.Member) {
	l.volumes[m] = newVolume(l.t)
	m.Dir = filepath.Join(l.volumes[m].dir, "data")
}

// run plays rounds of all scenes, in random order, until there have been enough cuts.
func (l *life) run(cuts int) {
	defer func() {
		l.stopLoad()
		if l.t.Failed() {
			l.t.Logf("failed after cut %d (%s)", l.total, l.last)
		}
		l.t.Logf("%d cuts, %d acknowledged writes: %v", l.total, len(l.ledger.revisions), l.cuts)
	}()
	l.cluster.Start(l.t)
	scenes := []func(){l.writes, l.compaction, l.defragmentation, l.snapshotInstall, l.replacement, l.restore, l.archiving}
	for i := 0; l.total < cuts && !l.t.Failed(); i++ {
		scenes[i%len(scenes)]()
		if (i+1)%len(scenes) == 0 {
			l.random.Shuffle(len(scenes), func(a, b int) { scenes[a], scenes[b] = scenes[b], scenes[a] })
		}
	}
}

// startLoad writes until the next cut. It returns once writes are being acknowledged.
func (l *life) startLoad() {
	l.stopLoad()
	l.stopLoad = l.ledger.load(l.t.Context(), l.cluster.Live(l.t))
	l.ledger.await(l.t, 1)
}

// pause sleeps for up to limit. Short pauses are likelier, so that steps of any length are hit.
func (l *life) pause(limit time.Duration) {
	time.Sleep(time.Duration(l.random.Int64N(int64(limit))) >> l.random.IntN(5))
}

func (l *life) anyMember() *clustertest.Member {
	return l.cluster.Members[l.random.IntN(len(l.cluster.Members))]
}

// oneOrAll returns m or all members.
func (l *life) oneOrAll(m *clustertest.Member) []*clustertest.Member {
	if l.random.IntN(2) == 0 {
		return []*clustertest.Member{m}
	}
	return l.cluster.Members
}

// cut takes the power from the members, and leaves their volumes mounted again. The signal comes first: a process that
// saw its disk fail could react, which one without power cannot.
func (l *life) cut(during string, victims []*clustertest.Member) {
	l.cluster.Live(l.t) // none has exited by itself
	var volumes []*volume
	for _, m := range victims {
		m.Signal(syscall.SIGKILL)
		volumes = append(volumes, l.volumes[m])
	}
	if len(victims) == len(l.cluster.Members) {
		volumes = append(volumes, l.archive)
	}
	l.cutVolumes(during, volumes, func() {
		for _, m := range victims {
			m.ExitCode(l.t)
		}
		l.stopLoad()
	})
}

// cutVolumes is the part of a cut that follows the signal. awaitExit returns when no process uses the volumes.
func (l *life) cutVolumes(during string, volumes []*volume, awaitExit func()) {
	l.total, l.last = l.total+1, during
	l.cuts[during]++
	tear, pages := l.random.IntN(3) == 0, rand.New(rand.NewPCG(l.random.Uint64(), 0))
	for _, v := range volumes {
		if tear {
			v.writeBackSome(pages)
		}
		v.shutDown()
	}
	awaitExit()
	for _, v := range volumes {
		v.remount()
	}
}

// recover starts the members that are down and checks the cluster. If all three are down, two must have every write
// before the third comes back.
func (l *life) recover() {
	absent := l.anyMember()
	if first := l.cluster.Others(absent); len(first) == 2 && len(l.cluster.Live(l.t)) == 0 {
		l.start(first)
		l.ledger.check(l.t, first[0], l.ledger.revision())
	}
	l.recoverTogether()
}

// recoverTogether is recover for a cluster whose quorum may need every member.
func (l *life) recoverTogether() {
	l.cluster.Start(l.t)
	l.ledger.check(l.t, l.cluster.Leader(l.t), l.ledger.revision())
	if hash := l.cluster.Converge(l.t); l.compacted > 0 && hash.Compacted < l.compacted {
		l.t.Fatalf("the compaction at %d was acknowledged, but the members have %d", l.compacted, hash.Compacted)
	}
}

// start starts those of the members that are down.
func (l *life) start(members []*clustertest.Member) {
	down := slices.DeleteFunc(slices.Clone(members), (*clustertest.Member).Running)
	for _, m := range down {
		m.Launch(l.t)
	}
	for _, m := range down {
		m.WaitReady(l.t)
	}
}
