//go:build compat

package flags

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

const fatalLevel = `"level":"fatal"`

// firstEntry is the offset of the first entry's length in a new WAL, whatever the width of the IDs before it.
func firstEntry(t *testing.T, dir string) (offset int64) {
	t.Helper()
	file, err := os.Open(segmentIn(dir))
	must(t, err)
	defer func() { _ = file.Close() }()
	for range 3 { // checksum, metadata and snapshot, each shorter than 256 bytes
		var length [1]byte
		_, err := file.ReadAt(length[:], offset)
		must(t, err)
		offset += 8 + (int64(length[0])+7)/8*8
	}
	return offset
}

func segmentIn(dir string) string {
	return filepath.Join(dir, "member", "wal", fmt.Sprintf("%016x-%016x.wal", 0, 0))
}

func overwrite(t *testing.T, path string, offsets ...int64) {
	t.Helper()
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	must(t, err)
	for _, offset := range offsets {
		_, err := file.WriteAt([]byte("XXXXXXXX"), offset)
		must(t, err)
	}
	must(t, file.Close())
}

// endsFatally launches a server that must end by itself, and reports whether it has logged at level fatal.
func endsFatally(t *testing.T, s *harness.Server) bool {
	t.Helper()
	must(t, s.Launch())
	if code := s.ExitCode(t); code == 0 {
		t.Fatalf("%s exits with 0:\n%s", s.Kind, s.Log().Ending())
	}
	return s.Log().Contains(fatalLevel)
}

func wantLevels(t *testing.T, s *harness.Server, fatal bool) {
	t.Helper()
	for _, kind := range []harness.Kind{harness.Troupe, harness.Etcd} { // troupe leaves the files as they are
		s.UseKind(t, kind)
		if got := endsFatally(t, s); got != fatal {
			t.Errorf("%s: fatal is %t:\n%s", kind, got, s.Log().Ending())
		}
	}
}

// Scripts delete the data directory when they see the level fatal.
func TestFatal_SettingsFailAtEtcdsLevel(t *testing.T) {
	t.Parallel()
	harness.TroupeOnly(t, "the test compares two programs")
	busy := harness.Start(t, harness.Options{})
	secure := "--listen-peer-urls=https" + freeURL(t)[len("http"):]
	for _, c := range []struct {
		fatal bool
		args  []string
	}{
		{true, []string{"--listen-peer-urls", busy.PeerURL}},
		{true, []string{"--data-dir", segmentIn(busy.Dir)}},
		{true, []string{secure}},
		{true, []string{secure, "--peer-cert-file=absent", "--peer-key-file=absent"}},
		{true, []string{"--peer-cert-file=absent", "--peer-key-file=absent"}},
		{true, []string{"--cipher-suites=x"}},
		{true, []string{"--auth-token=x"}},
		{true, []string{"--auto-compaction-retention=x"}},
		{true, []string{"--max-learners=-1"}},
		{true, []string{"--name=other"}},
		{true, []string{"--initial-advertise-peer-urls", freeURL(t)}},
		{true, []string{"--initial-cluster-state=existing"}},
		{false, []string{"--election-timeout=1"}},
		{false, []string{"--tls-min-version=x"}},
		{false, []string{"--auto-compaction-mode=x"}},
		{false, []string{"--unknown"}},
	} {
		t.Run(filepath.Base(c.args[0]), func(t *testing.T) {
			wantLevels(t, harness.New(t, harness.Options{Args: c.args}), c.fatal)
		})
	}
	t.Run("variable and flag", func(t *testing.T) {
		wantLevels(t, harness.New(t, harness.Options{Env: []string{"ETCD_DATA_DIR=x"}}), true)
	})
	t.Run("locked WAL", func(t *testing.T) {
		for _, owner := range []*harness.Server{busy, harness.Start(t, harness.Options{Kind: harness.Etcd})} {
			s := harness.New(t, harness.Options{Kind: owner.Kind,
				Args: []string{"--wal-dir", filepath.Dir(segmentIn(owner.Dir))}})
			if !endsFatally(t, s) {
				t.Errorf("%s:\n%s", s.Kind, s.Log().Ending())
			}
		}
	})
	t.Run("locked database, for which etcd waits", func(t *testing.T) {
		s := harness.New(t, harness.Options{Dir: busy.Dir})
		must(t, s.Launch())
		if !s.Log().Wait(harness.Context(t, time.Minute), "locked by another process") || s.Log().Contains(fatalLevel) {
			t.Error(s.Log().Ending())
		}
	})
}

func TestFatal_DamagedFilesFailAtEtcdsLevel(t *testing.T) {
	t.Parallel()
	harness.TroupeOnly(t, "the test compares two programs")
	database := func(dir string) string { return filepath.Join(dir, "member", "snap", "db") }
	for name, c := range map[string]struct {
		damage func(t *testing.T, dir string)
		// etcdRuns means that etcd starts, so there is no level to compare.
		fatal, etcdRuns bool
	}{
		"garbled entry": {fatal: true, damage: func(t *testing.T, dir string) {
			overwrite(t, segmentIn(dir), firstEntry(t, dir)+40)
		}},
		"first record": {damage: func(t *testing.T, dir string) { overwrite(t, segmentIn(dir), 0) }},
		"database": {damage: func(t *testing.T, dir string) {
			overwrite(t, database(dir), 16, int64(os.Getpagesize())+16)
		}},
		"length of an entry": {etcdRuns: true, damage: func(t *testing.T, dir string) {
			overwrite(t, segmentIn(dir), firstEntry(t, dir))
		}},
		"WAL lost": {etcdRuns: true, damage: func(t *testing.T, dir string) { must(t, os.Remove(segmentIn(dir))) }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := harness.Start(t, harness.Options{})
			s.Terminate(t)
			c.damage(t, s.Dir)
			if !c.etcdRuns {
				wantLevels(t, s, c.fatal)
			} else if endsFatally(t, s) {
				t.Error(s.Log().Ending())
			}
		})
	}
}

func TestFatal_AMemberThatItsClusterCanReplace(t *testing.T) {
	t.Parallel()
	harness.TroupeOnly(t, "the test compares two programs")
	c := clustertest.Start(t, clustertest.Options{Kinds: clustertest.Of(3, harness.Troupe)})
	c.Converge(t)
	m := c.Members[2]
	m.Terminate(t)
	identity := []string{"--name", m.Name, "--initial-cluster", c.InitialCluster()}
	m.Server.SetArgs(identity...)
	overwrite(t, segmentIn(m.Dir), firstEntry(t, m.Dir))
	if !endsFatally(t, m.Server) { // etcd cuts the WAL off and panics
		t.Errorf("a WAL that hides applied entries:\n%s", m.Log().Ending())
	}
	must(t, os.RemoveAll(filepath.Dir(segmentIn(m.Dir))))
	wantLevels(t, m.Server, true)

	must(t, os.RemoveAll(m.Dir))
	m.UseKind(t, harness.Troupe)
	m.Server.SetArgs(slices.Concat(identity, []string{"--initial-cluster-state=existing"})...)
	if endsFatally(t, m.Server) { // etcd joins
		t.Errorf("joining under an ID that has run before:\n%s", m.Log().Ending())
	}
}
