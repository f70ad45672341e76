//go:build slow

package auto

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

func wantFailure(t *testing.T, m *clustertest.Member, text string) {
	t.Helper()
	if code := m.ExitCode(t); code != 1 || !m.Log().Contains(text) || m.Log().Contains(`"level":"fatal"`) {
		t.Fatalf("%s exited with %d, want 1 and %q at level error:\n%s", m, code, text, m.Log().Ending())
	}
}

func TestADamagedMemberIsRepairedOnceThereIsAQuorum(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	c := clustertest.Start(t, clustertest.Options{Args: []string{auto, promoteEarly}})
	m, other := c.Members[0], c.Members[1]
	put(t, m, "key")
	damage := func() {
		m.Terminate(t)
		must(t, os.Truncate(filepath.Join(m.Dir, "member/snap/db"), 9000))
		m.Launch(t)
	}
	other.Terminate(t)
	damage()
	awaitPage(t, m, "/readyz", "503 ", "its files are damaged", "needs a quorum", "data salvage")
	awaitPage(t, m, "/metrics", "troupe_data_damaged 1")
	other.Launch(t)
	awaitVoters(t, "key", c.Members...)
	awaitPage(t, m, "/metrics", "troupe_data_damaged 0", "troupe_damaged_files_kept 1")
	damage()
	awaitVoters(t, "key", c.Members...)
	damage()
	wantFailure(t, m, "it has been repaired before")
}

func TestAMemberWhoseDiskWentBackInTimeIsRepaired(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	// Only the leader that has seen the acknowledgements can tell, so it must stay.
	c := clustertest.Start(t, clustertest.Options{Args: []string{auto, "--election-timeout=3000"}})
	m := c.Members[(slices.Index(c.Members, c.Leader(t))+1)%3]
	m.Terminate(t)
	must(t, os.CopyFS(m.Dir+".old", os.DirFS(m.Dir)))
	m.Start(t)
	put(t, m, "key")
	c.Converge(t)
	m.Terminate(t)
	must(t, errors.Join(os.RemoveAll(m.Dir), os.Rename(m.Dir+".old", m.Dir)))
	m.Launch(t)
	wantFailure(t, m, "the next start repairs the member")
	m.Launch(t)
	awaitVoters(t, "key", c.Members...)
}

// Such a copy may be a restore on purpose, which a repair would undo.
func TestAnInitialMemberOnACopyFromBeforeTheGrowthKeepsItsFiles(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	c := clustertest.Start(t, clustertest.Options{Kinds: clustertest.Of(1, harness.Troupe),
		Args: []string{auto, promoteEarly}})
	initialMember := c.Members[0]
	put(t, initialMember, "key")
	initialMember.Terminate(t)
	must(t, os.CopyFS(initialMember.Dir+".old", os.DirFS(initialMember.Dir)))
	others := extend(t, c, 2)
	initialMember.SetArgs("--initial-cluster", c.InitialCluster())
	for _, m := range c.Members {
		m.Launch(t)
	}
	awaitVoters(t, "key", c.Members...)
	initialMember.Terminate(t)
	put(t, others[0], "later")
	must(t, errors.Join(os.RemoveAll(initialMember.Dir), os.Rename(initialMember.Dir+".old", initialMember.Dir)))
	for range 2 {
		initialMember.Launch(t)
		if code := initialMember.ExitCode(t); code != 78 ||
			!initialMember.Log().Contains("a copy from before the cluster grew") {
			t.Fatalf("%s exited with %d:\n%s", initialMember, code, initialMember.Log().Ending())
		}
	}
	if _, err := os.Stat(filepath.Join(initialMember.Dir, "damaged")); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the files were set aside: %v", err)
	}

	must(t, os.Rename(initialMember.Dir, initialMember.Dir+".aside"))
	initialMember.Launch(t)
	awaitVoters(t, "later", c.Members...)
}

func TestMembersWhoseDirectoriesAreDeletedHealOrKeepTheLastCopy(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	c := clustertest.Start(t, clustertest.Options{Args: []string{auto, promoteEarly}})
	m := c.Leader(t)
	put(t, m, "key")
	must(t, os.Rename(m.Dir, m.Dir+".moved"))
	wantFailure(t, m, "The other members have a quorum")
	m.Launch(t)
	awaitVoters(t, "key", c.Members...)

	c.Members[0].Terminate(t)
	m = c.Members[1]
	put(t, m, "the last write")
	must(t, os.RemoveAll(m.Dir))
	awaitPage(t, m, "/readyz", "503 ", "snapshot save")
	awaitPage(t, m, "/livez", "200 ")
	awaitPage(t, c.Members[2], "/readyz", "503 ") // it no longer counts towards a quorum
	ctx := harness.Context(t, clustertest.Timeout)
	if _, err := m.API.Put(ctx, &pb.PutRequest{Key: []byte("refused")}); status.Code(err) != codes.Unavailable {
		t.Errorf("put: %v, want Unavailable", err)
	}
	if !strings.Contains(download(ctx, t, m), "the last write") {
		t.Error("the snapshot lacks the last write")
	}
	m.Terminate(t)
	if _, err := os.Stat(m.Dir); !os.IsNotExist(err) {
		t.Errorf("the member has written to its old path: %v", err)
	}
}

func TestAMemberWhoseFilesComeBackExitsToBeRestarted(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	m := clustertest.Start(t, clustertest.Options{Kinds: clustertest.Of(1, harness.Troupe)}).Members[0]
	put(t, m, "key")
	must(t, os.Rename(m.Dir, m.Dir+".moved"))
	awaitPage(t, m, "/readyz", "503 ", "snapshot save")
	must(t, os.Symlink(m.Dir+".moved", m.Dir))
	wantFailure(t, m, "files are back at their path")
	m.Launch(t)
	awaitVoters(t, "key", m)
}

// kubeadm rolls an upgrade back in this way, without stopping the pod.
func TestAMemberWhoseFilesAreReplacedByACopyExitsToBeRestarted(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	m := clustertest.Start(t, clustertest.Options{Kinds: clustertest.Of(1, harness.Troupe)}).Members[0]
	put(t, m, "key")
	m.Terminate(t)
	must(t, os.CopyFS(m.Dir+".saved", os.DirFS(m.Dir)))
	m.Start(t)
	must(t, errors.Join(os.RemoveAll(m.Dir), os.CopyFS(m.Dir, os.DirFS(m.Dir+".saved"))))
	wantFailure(t, m, "have been replaced by others")
	m.Launch(t)
	awaitVoters(t, "key", m)
}

// rot changes a stored value of a running member, and makes the member read it.
func rot(t *testing.T, m *clustertest.Member, value string) {
	t.Helper()
	file, err := os.OpenFile(filepath.Join(m.Dir, "member/snap/db"), os.O_RDWR, 0)
	must(t, err)
	defer file.Close()
	clustertest.Retry(t, "damage on "+m.Name, func(ctx context.Context) error {
		content, err := io.ReadAll(io.NewSectionReader(file, 0, 1<<30))
		must(t, err)
		for at := range content {
			if bytes.HasPrefix(content[at:], []byte(value)) {
				_, err := file.WriteAt([]byte{'!'}, int64(at))
				must(t, err)
			}
		}
		_, _ = m.API.Hash(ctx, &pb.HashRequest{}) // it commits, and reads the whole database
		if page := get(ctx, m, "/readyz"); !strings.Contains(page, "keeps voting") {
			return errors.New(page)
		}
		return nil
	})
}

func TestADamagedLeaderKeepsItsVoteUntilTheOthersHaveAQuorum(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	const value = "a value that rots"
	c := clustertest.Start(t, clustertest.Options{Args: []string{auto, promoteEarly}})
	put(t, c.Members[0], value+strings.Repeat(".", 4096)) // a page of its own, which each hash reads anew
	c.Converge(t)
	leader := c.Leader(t)
	away, sound := c.Others(leader)[0], c.Others(leader)[1]
	away.Terminate(t)
	rot(t, leader, value)
	awaitPage(t, leader, "/livez", "200 ")
	awaitPage(t, leader, "/metrics", "troupe_data_damaged 1", `troupe_findings_total{kind="database-damaged"} 1`)
	put(t, sound, "with a damaged voter")
	committed := float64(sound.Status(t).RaftIndex)
	clustertest.Retry(t, "the damaged member's WAL has the write", func(context.Context) error {
		if last := leader.Metric(t, "troupe_wal_last_index"); last < committed {
			return fmt.Errorf("it has %v of %v entries", last, committed)
		}
		return nil
	})
	if applied := leader.Metric(t, "etcd_server_proposals_applied_total"); applied >= committed {
		t.Errorf("a member without a database claims to have applied %v of %v entries", applied, committed)
	}

	// The third returns. The damaged one leaves, is refused from its files, and is replaced.
	away.Launch(t)
	wantFailure(t, leader, "The other members have a quorum without this one")
	leader.Launch(t)
	awaitVoters(t, "with a damaged voter", c.Members...)
	awaitPage(t, leader, "/metrics", "troupe_damaged_files_kept 1")
}

func TestADamagedMemberThatWasRemovedStaysOut(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	c := clustertest.Start(t, clustertest.Options{Args: []string{auto, promoteEarly}})
	m, others := c.Members[0], c.Members[1:]
	put(t, m, "key")
	id := m.Status(t).GetHeader().GetMemberId()
	m.Terminate(t)
	must(t, os.Truncate(filepath.Join(m.Dir, "member/snap/db"), 9000))
	clustertest.Retry(t, "the removal", func(ctx context.Context) error {
		_, err := others[0].API.MemberRemove(ctx, &pb.MemberRemoveRequest{ID: id})
		if status.Code(err) == codes.NotFound {
			return nil
		}
		return err
	})
	awaitVoters(t, "key", others...)
	m.Launch(t)
	awaitPage(t, m, "/readyz", "503 ", "has been removed from the cluster")
	must(t, os.Rename(m.Dir, m.Dir+".aside")) // the remedy, without a restart
	awaitVoters(t, "key", c.Members...)
}

func download(ctx context.Context, t *testing.T, m *clustertest.Member) string {
	t.Helper()
	stream, err := m.API.Snapshot(ctx, &pb.SnapshotRequest{})
	must(t, err)
	var content strings.Builder
	for {
		chunk, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return content.String()
		}
		must(t, err)
		content.Write(chunk.Blob)
	}
}
