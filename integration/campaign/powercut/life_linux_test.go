//go:build long

package powercut

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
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
	load    *load
	volumes map[*clustertest.Member]*volume
	// backup holds the continuous backup. It loses power when all members do.
	backup *volume
	// spare takes backups and restores, and restored runs on it.
	spare    *volume
	restored *clustertest.Cluster
	// compacted is the highest acknowledged compaction.
	compacted int64
	stopLoad  func()
	cuts      map[string]int
	// made describes each cut, with its time in the history.
	made []string
}

func newLife(t *testing.T, seed uint64) *life {
	harness.TroupeCtlPath(t) // builds it before any member runs
	l := &life{
		t: t, random: rand.New(rand.NewPCG(seed, 0)), load: newLoad(seed), backup: newVolume(t), spare: newVolume(t),
		volumes: map[*clustertest.Member]*volume{}, cuts: map[string]int{}, stopLoad: func() {},
	}
	size, flags := 3, slices.Concat(quick, []string{"--backup-url", l.backupURL(), "--backup-flush-interval=50ms",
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

func (l *life) backupURL() string { return filepath.Join(l.backup.dir, "archive") }

func (l *life) giveVolume(m *clustertest.Member) {
	l.volumes[m] = newVolume(l.t)
	m.Dir = filepath.Join(l.volumes[m].dir, "data")
}

// run plays rounds of all scenes, in random order, until there have been enough cuts. It checks the history after each
// round. Every cut adds a read of all keys to that, so a check after each cut would take much longer.
func (l *life) run(cuts int) {
	defer func() { // also after Fatal, which a loss may have caused
		l.stopLoad()
		began := time.Now()
		result := l.load.calls.Check()
		l.t.Logf("%d cuts: %v; checked in %v: %v", len(l.made), l.cuts, time.Since(began).Round(time.Millisecond), result)
		if err := result.Err(); err != nil {
			l.t.Error(err)
		}
		if l.t.Failed() {
			l.t.Logf("failed after cut %d:\n%s", len(l.made), strings.Join(l.made, "\n"))
		}
	}()
	l.cluster.Start(l.t)
	scenes := []func(){l.writes, l.compaction, l.defragmentation, l.snapshotInstall, l.replacement, l.restore, l.backingUp}
	for i := 0; len(l.made) < cuts && !l.t.Failed(); i++ {
		if i > 0 && i%len(scenes) == 0 {
			if l.load.calls.Check().Err() != nil {
				return
			}
			l.random.Shuffle(len(scenes), func(a, b int) { scenes[a], scenes[b] = scenes[b], scenes[a] })
		}
		scenes[i%len(scenes)]()
	}
}

// startLoad writes until the next cut. It returns once writes are being acknowledged.
func (l *life) startLoad() {
	l.stopLoad()
	l.stopLoad = l.load.start(l.t.Context(), l.cluster.Live(l.t))
	l.load.await(l.t, 1)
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
		volumes = append(volumes, l.backup)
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
	l.made = append(l.made, fmt.Sprintf("at %.3f s: cut during %s", l.load.calls.Elapsed().Seconds(), during))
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

// recover starts the members that are down and reads all keys. If all three are down, two must have every write
// before the third comes back.
func (l *life) recover() {
	absent := l.anyMember()
	if first := l.cluster.Others(absent); len(first) == 2 && len(l.cluster.Live(l.t)) == 0 {
		l.start(first)
		l.load.read(l.t, first[0])
	}
	l.recoverTogether()
}

// recoverTogether is recover for a cluster whose quorum may need every member.
func (l *life) recoverTogether() {
	l.cluster.Start(l.t)
	l.load.read(l.t, l.cluster.Leader(l.t))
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
