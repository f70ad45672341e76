package snapshotactor

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/rs/zerolog"

	"troupe/actors"
	"troupe/cmd/internal/backup/snapshotfile"
	"troupe/proto"
	"troupe/storeactor"
)

// member is both the Source and its Snapshot.
type member struct {
	sys                          *actors.System
	unready                      bool
	revision                     proto.Revision
	noQuorum, damaged, readError error
	stall                        chan struct{}
	full, open                   atomic.Bool
	snapshots                    atomic.Int64
}

func (m *member) DiskFull() bool { return m.full.Load() }
func (m *member) Size() int64    { return 4096 }
func (m *member) Close() error   { m.open.Store(false); return nil }

func (m *member) Snapshot(context.Context) (Snapshot, error) {
	m.snapshots.Add(1)
	m.open.Store(m.noQuorum == nil)
	return m, m.noQuorum
}

func (m *member) Inspect() (storeactor.DatabaseInfo, error) {
	return storeactor.DatabaseInfo{Revision: m.revision}, m.damaged
}

func (m *member) ReadAt(b []byte, _ int64) (int, error) {
	if m.stall != nil {
		<-m.stall
	}
	if m.readError != nil {
		return 0, m.readError
	}
	return len(b), nil
}

func newConfig(t *testing.T) Config {
	return Config{Dir: t.TempDir(), Interval: time.Hour, Keep: 2, Name: "a/b", SeriesFile: t.TempDir() + "/series"}
}

// run starts the actor and lets d pass on the test's clock.
func run(t *testing.T, c Config, m *member, d time.Duration) (s *Client, stop func()) {
	m.sys = actors.NewSystem(actors.Config{})
	c.Source, c.Metrics = m, prometheus.NewRegistry()
	s, err := Spawn(m.sys, c)
	if err != nil {
		t.Fatal(err)
	}
	if !m.unready {
		s.Ready()
	}
	time.Sleep(d)
	synctest.Wait()
	return s, func() {
		if err := s.Stop(t.Context()); err != nil {
			t.Error(err)
		}
		synctest.Wait()
	}
}

func runAndStop(t *testing.T, c Config, m *member, d time.Duration) *Client {
	s, stop := run(t, c, m, d)
	stop()
	return s
}

// wantFiles requires exactly one file for each pattern, and no others.
func wantFiles(t *testing.T, c Config, patterns ...string) []string {
	t.Helper()
	all, _ := filepath.Glob(c.Dir + "/*")
	for _, pattern := range patterns {
		if found, _ := filepath.Glob(c.Dir + "/" + pattern); len(found) != 1 || len(all) != len(patterns) {
			t.Fatalf("files %q, want %q", all, patterns)
		}
	}
	return all
}

func TestScheduleSurvivesRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newConfig(t)
		for i := 1; i <= 8; i++ {
			s := runAndStop(t, c, &member{}, 25*time.Minute)
			if want := time.Duration(i) * 25 * time.Minute % time.Hour; s.age() != want {
				t.Fatalf("run %d: age %v, want %v", i, s.age(), want)
			}
		}
		wantFiles(t, c, "a_b-*T020000Z-*-3.db", "a_b-*T030000Z-*-4.db")
		c.Keep = 0
		runAndStop(t, c, &member{}, time.Hour)
		wantFiles(t, c, "*-3.db", "*-4.db", "*-5.db")
	})
}

func TestFailuresDeleteNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, err := newConfig(t), errors.New("failed")
		c.Keep = 1
		runAndStop(t, c, &member{}, 0)
		for i, m := range []*member{{noQuorum: err}, {damaged: err}, {readError: err}} {
			s := runAndStop(t, c, m, 2*time.Hour)
			wantFiles(t, c, "*-1.db")
			if testutil.ToFloat64(s.failures) < 5 || testutil.ToFloat64(s.failing) != 1 || s.age() < 2*time.Hour ||
				m.open.Load() {
				t.Errorf("case %d: %v failures, age %v, open %v", i, testutil.ToFloat64(s.failures), s.age(), m.open.Load())
			}
		}
	})
}

func TestClockJumpsBack(t *testing.T) {
	c := newConfig(t)
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(1000 * time.Hour)
		runAndStop(t, c, &member{}, time.Hour)
	})
	synctest.Test(t, func(t *testing.T) { // every bubble begins at the same time
		for range 3 {
			runAndStop(t, c, &member{}, time.Minute)
			wantFiles(t, c, "*-2.db", "*-3.db")
		}
	})
}

func TestPruningSparesCopiesAndHigherRevisions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newConfig(t)
		runAndStop(t, c, &member{revision: 9}, 0)
		own := filepath.Base(wantFiles(t, c, "*-1.db")[0])
		for _, name := range []string{"." + own + ".123.part", ".other.db.123.part", own + ".gz", "copy-" + own} {
			if err := os.WriteFile(filepath.Join(c.Dir, name), nil, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		var log strings.Builder
		c.Log = zerolog.New(zerolog.SyncWriter(&log))
		runAndStop(t, c, &member{revision: 5}, 3*time.Hour)
		if text := log.String(); strings.Count(text, "deleted") != 1 || !strings.Contains(text, `-2.db","message":"deleted`) {
			t.Errorf("want only the second backup logged as deleted:\n%s", text)
		}
		wantFiles(t, c, own, "*-3.db", "*-4.db", ".other*", "*.gz", "copy-*")
		runAndStop(t, c, &member{revision: 9}, time.Hour)
		wantFiles(t, c, "*-4.db", "*-5.db", ".other*", "*.gz", "copy-*")
	})
}

func TestStalledCopyReleasesTheSnapshot(t *testing.T) {
	for diskFull, wait := range map[bool]time.Duration{false: 5 * time.Hour, true: time.Second} {
		synctest.Test(t, func(t *testing.T) {
			c, m := newConfig(t), &member{stall: make(chan struct{})}
			s, stop := run(t, c, m, 0)
			defer stop()
			m.full.Store(diskFull)
			time.Sleep(wait)
			if failures := testutil.ToFloat64(s.failures); m.open.Load() || m.snapshots.Load() != 1 || failures != 1 {
				t.Errorf("open %v, %d snapshots, %v failures", m.open.Load(), m.snapshots.Load(), failures)
			}
			m.full.Store(false)
			close(m.stall)
			time.Sleep(time.Minute)
			wantFiles(t, c, "*-1.db")
			if testutil.ToFloat64(s.failing) != 0 {
				t.Error("still failing after a good backup")
			}
		})
	}
}

func TestHungBackupShowsAndDoesNotDelayTheStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, m := newConfig(t), &member{stall: make(chan struct{})}
		defer close(m.stall)
		_, stop := run(t, c, m, time.Minute)
		stats := m.sys.Snapshot()[0]
		if len(stats.Jobs) != 1 || stats.Jobs[0].Name != "write backup" || time.Since(stats.Jobs[0].Since) != time.Minute ||
			stats.Condition(time.Now()) != actors.Stuck {
			t.Errorf("the actor is %v with jobs %v", stats.Condition(time.Now()), stats.Jobs)
		}
		if stop(); m.open.Load() {
			t.Error("the snapshot is still open after the stop")
		}
	})
}

func TestNoBackupBeforeTheMemberIsReady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, m := newConfig(t), &member{unready: true}
		s, stop := run(t, c, m, 3*time.Hour)
		defer stop()
		if n := m.snapshots.Load(); n != 0 {
			t.Fatalf("%d snapshots", n)
		}
		for range 2 {
			s.Ready()
			synctest.Wait()
		}
		wantFiles(t, c, "*-1.db")
	})
}

func TestPruningFollowsARenamedMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newConfig(t)
		runAndStop(t, c, &member{}, 0)
		first := wantFiles(t, c, "a_b-*-1.db")[0]
		if err := os.Link(first, filepath.Join(c.Dir, "keep-"+filepath.Base(first))); err != nil {
			t.Fatal(err)
		}
		for _, c.Name = range []string{"ip-10-0-1-7", "ip-10-0-3-22", "ip-10-0-2-41"} {
			runAndStop(t, c, &member{}, time.Hour)
		}
		wantFiles(t, c, "ip-10-0-3-22-*-3.db", "ip-10-0-2-41-*-4.db", "keep-a_b-*-1.db")
	})
}

func TestPruningSparesTheMemberWhoseDataWasCopied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		original := newConfig(t)
		runAndStop(t, original, &member{}, 0)
		clone := original
		clone.Name, clone.SeriesFile = "clone", filepath.Join(t.TempDir(), filepath.Base(original.SeriesFile))
		for _, suffix := range []string{"", "-names"} {
			if err := os.Link(original.SeriesFile+suffix, clone.SeriesFile+suffix); err != nil {
				t.Fatal(err)
			}
		}
		runAndStop(t, original, &member{}, time.Hour)
		runAndStop(t, clone, &member{}, 3*time.Hour)
		wantFiles(t, original, "a_b-*-1.db", "a_b-*-2.db", "clone-*-3.db", "clone-*-4.db")
	})
}

func TestBackupLeavesSpaceOnTheMembersDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, m := newConfig(t), &member{}
		var free atomic.Int64
		c.Disks = snapshotfile.MemberDisks{Dirs: []string{t.TempDir()}, FreeBytes: func(string) int64 { return free.Load() }}
		free.Store(128<<20 + m.Size())
		s, stop := run(t, c, m, 0)
		defer stop()
		free.Add(-1)
		time.Sleep(3 * time.Hour)
		synctest.Wait()
		wantFiles(t, c, "*-1.db")
		if testutil.ToFloat64(s.failing) != 1 || m.open.Load() {
			t.Errorf("failing %v, snapshot open %v", testutil.ToFloat64(s.failing), m.open.Load())
		}
		free.Add(1)
		time.Sleep(retryMax)
		synctest.Wait()
		wantFiles(t, c, "*-1.db", "*-2.db")
	})
}
