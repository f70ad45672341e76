//go:build slow

package backup

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"troupe/integration/harness"
)

// savedBackup returns a backup with the key "key", and the server that it came from.
func savedBackup(t *testing.T) (string, *harness.Server) {
	s, dir := harness.Start(t, harness.Options{}), t.TempDir()
	put(t, s, "key")
	out := troupectl(t, "snapshot", "save", dir+"/backup.db", "--endpoints", s.URL)
	succeeds(t, out)
	equal(t, "progress without a terminal", out.Stderr, "")
	equal(t, "files", strings.Count(listing(t, dir), "\n"), 1)
	return dir + "/backup.db", s
}

func TestSave_KeepsTheFileOfAnotherCluster(t *testing.T) {
	t.Parallel()
	file, _ := savedBackup(t)
	good := read(t, file)
	empty := harness.Start(t, harness.Options{})
	for night := range 2 {
		out := troupectl(t, "snapshot", "save", file, "--endpoints", empty.URL)
		succeeds(t, out)
		equal(t, "warning", strings.Contains(out.Stderr, "stays as"), night == 0)
	}
	equal(t, "files", len(glob(t, file+"*")), 2)
	equal(t, "the kept file", bytes.Equal(read(t, glob(t, file+".of-*")[0]), good), true)

	must(t, os.WriteFile(file, good, 0o600))
	succeeds(t, troupectl(t, "snapshot", "save", file, "--endpoints", empty.URL))
	equal(t, "files after a second turn", len(glob(t, file+"*")), 2)

	must(t, os.WriteFile(file, []byte("no backup"), 0o600))
	succeeds(t, troupectl(t, "snapshot", "save", file, "--endpoints", empty.URL))
	equal(t, "files after one that is no backup", len(glob(t, file+"*")), 2)
}

func TestRefusalsLeaveNothing(t *testing.T) {
	t.Parallel()
	file, s := savedBackup(t)
	good, bad, target := read(t, file), t.TempDir()+"/bad.db", t.TempDir()
	restore := []string{"snapshot", "restore", "--data-dir", target + "/a/data", "--wal-dir", target + "/a/wal"}
	noPages := slices.Clone(good[:len(good)-sha256.Size])
	clear(noPages[2*os.Getpagesize():])
	sum := sha256.Sum256(noPages)
	for reason, contents := range map[string][][]byte{
		"does not match": {bytes.Replace(good, []byte("payload"), []byte("Payload"), 1), good[:len(good)-4096]},
		"truncated":      {nil, good[:len(good)-1], good[:len(good)-sha256.Size]},
		"damaged":        {append(noPages, sum[:]...)},
	} {
		for _, content := range contents {
			must(t, os.WriteFile(bad, content, 0o600))
			fails(t, troupectl(t, "snapshot", "verify", bad), reason)
			fails(t, troupectl(t, append(restore, bad)...), reason)
		}
	}
	for reason, args := range map[string][]string{
		"used together":     {file, "--bump-revision=1"},
		"exceeds the limit": {file, "--bump-revision=18446744073709551615", "--mark-compacted"},
		"is not in":         {file, "--name=other"},
		"duplicate":         {file, "--initial-cluster=default=http://127.0.0.1:1,b=http://127.0.0.1:1"},
		"differs":           {file, "--initial-cluster=default=http://127.0.0.1:1"},
		"is not empty":      {file, "--data-dir", s.Dir},
		`.wal"`:             {file, "--wal-dir", s.Dir + "/member/wal"},
		"in use":            {s.Dir + "/member/snap/db", "--skip-hash-check"},
		"not a regular":     {target},
	} {
		fails(t, troupectl(t, append(restore, args...)...), reason)
	}
	// A file size limit stands in for a full disk: for the database, the WAL and a download.
	fails(t, shell(t, `ulimit -f 8; troupectl "$@"`, append(restore, file)...), "too large")
	fails(t, shell(t, `ulimit -f 8000; troupectl "$@"`, append(restore, file)...), "create the WAL")
	fails(t, shell(t, `ulimit -f 8; troupectl snapshot save "$@"`, target+"/b.db", "--endpoints", s.URL), "too large")
	equal(t, "left behind", listing(t, target), "")
}

// brokenMember sends the beginning of a snapshot and then calls end.
type brokenMember struct {
	pb.UnimplementedMaintenanceServer
	pb.UnimplementedClusterServer
	end func(context.Context) error
}

func (brokenMember) Status(context.Context, *pb.StatusRequest) (*pb.StatusResponse, error) {
	return &pb.StatusResponse{}, nil
}

func (brokenMember) MemberList(context.Context, *pb.MemberListRequest) (*pb.MemberListResponse, error) {
	return &pb.MemberListResponse{}, nil
}

func (m brokenMember) Snapshot(_ *pb.SnapshotRequest, stream pb.Maintenance_SnapshotServer) error {
	err := stream.Send(&pb.SnapshotResponse{Blob: make([]byte, 4096+sha256.Size), RemainingBytes: 4096})
	return errors.Join(err, m.end(stream.Context()))
}

func TestBrokenDownloadKeepsTheOldFile(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	must(t, os.WriteFile(dir+"/backup.db", []byte("old"), 0o600))
	before := listing(t, dir)
	for _, reason := range []string{"does not match", "Unavailable", "interrupted"} {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		must(t, err)
		program := harness.TroupeCtlPath(t)
		cmd := exec.CommandContext(harness.Context(t, timeout), program, "snapshot", "save", dir+"/backup.db",
			"--endpoints", listener.Addr().String())
		var stderr strings.Builder
		cmd.Stderr, cmd.Env = &stderr, longTimeouts
		must(t, cmd.Start())
		server := grpc.NewServer()
		member := brokenMember{end: func(ctx context.Context) error {
			switch reason {
			case "Unavailable":
				go server.Stop()
			case "interrupted":
				cmd.Process.Signal(os.Interrupt)
			default:
				return nil
			}
			<-ctx.Done()
			return ctx.Err()
		}}
		pb.RegisterMaintenanceServer(server, member)
		pb.RegisterClusterServer(server, member)
		go func() { _ = server.Serve(listener) }()
		_ = cmd.Wait() // the exit code is checked below
		server.Stop()
		fails(t, harness.Output{Stderr: stderr.String(), Code: cmd.ProcessState.ExitCode()}, reason)
		equal(t, "files", listing(t, dir), before)
	}
}
