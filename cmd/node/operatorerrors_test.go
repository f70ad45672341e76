package node

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rs/zerolog"

	"troupe/cmd/internal/fatal"
	"troupe/cmd/internal/findings"
	"troupe/cmd/node/internal/config"
	"troupe/proto"
	"troupe/raftactor/disk"
)

func wantRefused(t *testing.T, cfg Config, text string) {
	t.Helper()
	if err := refused(t, cfg); !strings.Contains(err.Error(), text) {
		t.Errorf("want %q in: %v", text, err)
	}
}

func TestAssemble_RefusesAClustersSettingsOnAMachineThatHasRunAlone(t *testing.T) {
	t.Parallel()
	tried := testConfig(t)
	live(t, tried, 1)
	cfg := tried
	cfg.Name = "m1"
	cfg.InitialCluster = "m1=http://localhost:2380,m2=http://localhost:12380"
	wantRefused(t, cfg, "holds a cluster that this machine has run alone")

	// The remedy keeps the data, and a member that has run under its name goes on.
	alone := cfg
	alone.InitialCluster = "m1=http://localhost:2380"
	wantPuts(t, alone, 1)
	wantPuts(t, cfg, 1)
}

// Scripts delete the data directory after a line at level fatal, and etcd makes this start.
func TestAssemble_ASecondClusterOfOneIsRefusedButNotAsFatal(t *testing.T) {
	t.Parallel()
	other := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("X-Etcd-Cluster-ID", "b")
		fmt.Fprint(w, `[{"id": 2, "peerURLs": ["http://m2.test:2380"]}]`)
	}))
	defer other.Close()
	cfg := testConfig(t)
	live(t, cfg, 1)
	restoreInto(t, cfg, backupOf(t, cfg), "")
	cfg.InitialCluster += ",a=" + other.URL
	if err := refused(t, cfg); fatal.Is(err) || !strings.Contains(err.Error(), "runs as a cluster of its own") {
		t.Errorf("fatal: %t, for: %v", fatal.Is(err), err)
	}
}

func TestAssemble_RefusesARestoredDatabaseBesideTheWALOfAnEarlierRestore(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t)
	live(t, cfg, 2)
	restoreInto(t, cfg, backupOf(t, cfg), "")
	asRestored := backupOf(t, cfg)
	live(t, cfg, 3)
	elsewhere := testConfig(t)
	restoreInto(t, elsewhere, backupOf(t, cfg), "")
	useDatabase := func(path string) {
		content, err := os.ReadFile(path)
		noError(t, err)
		noError(t, os.WriteFile(config.FilePathOf(&cfg), content, 0o600))
	}
	useDatabase(config.FilePathOf(&elsewhere))
	wantRefused(t, cfg, "the WAL continues an earlier restore")

	// A crash before the first checkpoint leaves the database that the WAL began with.
	useDatabase(asRestored)
	wantPuts(t, cfg, 5)
}

func TestAssemble_RefusesFilesOfAnotherTimelineUntilTheOperatorChooses(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t)
	live(t, cfg, 2)
	contradict(t, cfg)
	for _, state := range []string{"new", "existing", config.StateAuto} {
		cfg.InitialClusterState = state
		wantRefused(t, cfg, "an earlier start has failed with: others differ")
	}
	cfg.InitialClusterState = "new"
	noError(t, os.Remove(findings.Path(cfg.DataDir)))
	wantPuts(t, cfg, 2)

	contradict(t, cfg)
	cfg.ForceNewCluster = true
	wantPuts(t, cfg, 2)
	list, err := findings.Read(disk.OS(), cfg.DataDir)
	if _, found := list.Of(proto.OtherTimeline); found || err != nil {
		t.Errorf("after the forced start: %v, %v", list, err)
	}
}

func TestAssemble_RemembersARemovalUntilTheOperatorChooses(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t)
	live(t, cfg, 2)
	tellRemoved(t, cfg)
	wantRefused(t, cfg, "permanently removed")

	cfg.ForceNewCluster = true
	wantPuts(t, cfg, 2)
	cfg.ForceNewCluster = false
	wantPuts(t, cfg, 2)
}

func TestAssemble_ForgetsARemovalWithTheWALAndTheDatabase(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t)
	live(t, cfg, 2)
	tellRemoved(t, cfg)
	for _, name := range []string{"snap", "wal"} {
		noError(t, os.RemoveAll(filepath.Join(cfg.DataDir, "member", name)))
	}
	live(t, cfg, 1)
	wantPuts(t, cfg, 1)
}

// A restore can bring back IDs that were once forced out. The old member that says so has never run beside these files.
func TestAssemble_StoresNoRemovalFromBeforeARestore(t *testing.T) {
	t.Parallel()
	old := httptest.NewServer(http.NotFoundHandler())
	defer old.Close()
	cfg := testConfig(t)
	live(t, cfg, 1)
	cfg.InitialCluster += ",old=" + old.URL
	restoreInto(t, cfg, backupOf(t, cfg), "")
	member, err := Assemble(cfg, Seams{Log: zerolog.Nop()})
	noError(t, err)
	member.Member.Begin(nil)
	for _, peer := range member.Membership().Members {
		if peer.ID != member.Meta.Member {
			member.RemovedBy(peer.ID, true)
		}
	}
	noError(t, member.Member.AwaitStopped(within(t)).Failure) // a removal is a clean stop
	noError(t, member.Stop(t.Context()))
	list, err := findings.Read(disk.OS(), cfg.DataDir)
	if _, found := list.Of(proto.Removed); found || err != nil {
		t.Errorf("the findings are %v, %v", list, err)
	}
}

// tellRemoved runs the member until it has stored that a peer has told it of its removal.
func tellRemoved(t *testing.T, cfg Config) {
	t.Helper()
	member, err := Assemble(cfg, Seams{Log: zerolog.Nop()})
	noError(t, err)
	noError(t, member.join(t.Context()))
	member.RemovedBy(7, true)
	waitUntil(t, "the finding is stored", func() bool {
		list, _ := findings.Read(disk.OS(), cfg.DataDir)
		_, found := list.Of(proto.Removed)
		return found
	})
	noError(t, member.Stop(t.Context()))
}

// contradict runs the member until it learns that its data is not its cluster's.
func contradict(t *testing.T, cfg Config) {
	t.Helper()
	member, err := Assemble(cfg, Seams{Log: zerolog.Nop()})
	noError(t, err)
	noError(t, member.join(t.Context()))
	member.contradicted(errors.New("others differ"))
	waitUntil(t, "the finding is stored", func() bool {
		list, _ := findings.Read(disk.OS(), cfg.DataDir)
		_, found := list.Of(proto.OtherTimeline)
		return found
	})
	noError(t, member.Stop(t.Context()))
}
