package auto

import (
	"context"
	"errors"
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
