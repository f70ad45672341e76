package recoverycmd

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/spf13/cobra"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/internal/backup/objectstore"
	"troupe/cmd/internal/backup/replay/backuptest"
	"troupe/cmd/internal/backup/snapshotfile"
	"troupe/cmd/troupectl/internal/cli"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func execute(t *testing.T, out io.Writer, args ...string) (status int, stderr string) {
	var errs bytes.Buffer
	root := &cobra.Command{Use: "troupectl"}
	root.SetOut(out)
	root.SetErr(&errs)
	root.SetArgs(append([]string{"backup"}, args...))
	e := cli.New(root)
	root.AddCommand(Command(e))
	status = e.Execute(t.Context(), root)
	return status, errs.String()
}

// expect runs a command, matches its standard output followed by its standard error, and returns the former.
func expect(t *testing.T, status int, pattern string, args ...string) string {
	t.Helper()
	var out bytes.Buffer
	got, stderr := execute(t, &out, args...)
	if got != status || !regexp.MustCompile("(?s)"+pattern).MatchString(out.String()+stderr) {
		t.Fatalf("%q: got status %d, want %d and %s in:\n%s%s", args, got, status, pattern, &out, stderr)
	}
	return out.String()
}

// accident archives 100 puts (revisions 2 to 101), a leased key (102), alice's deletion of the 100 (103), a transaction
// (104) and the end of the lease (105). It returns the flag that names the archive.
func accident(t *testing.T, publicKey string) (*backuptest.History, string) {
	dir := t.TempDir()
	store, err := objectstore.Open(dir, "")
	must(t, err)
	recipients, err := continuous.ParseRecipients(publicKey)
	must(t, err)
	h := backuptest.New(t, store, 1, recipients...)
	h.Base()
	for i := range 100 {
		h.Apply(backuptest.Put(fmt.Sprintf("/a/%02d", i), "secret", 0))
	}
	h.Apply(&pb.InternalRaftRequest{LeaseGrant: &pb.LeaseGrantRequest{ID: 0xab, TTL: 60}},
		backuptest.Put("/b/\x1b\xff", "", 0xab))
	h.Base()
	put := &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: backuptest.Put("/b/txn", "v", 0).Put}}
	h.Apply(
		&pb.InternalRaftRequest{
			Header:      &pb.RequestHeader{Username: "alice"},
			DeleteRange: &pb.DeleteRangeRequest{Key: []byte("/a/"), RangeEnd: []byte("/a0")},
		},
		&pb.InternalRaftRequest{Header: &pb.RequestHeader{Username: "failed"}, Txn: &pb.TxnRequest{
			Compare: []*pb.Compare{{Key: []byte("k"), Result: pb.Compare_GREATER}}, Success: []*pb.RequestOp{put},
		}},
		&pb.InternalRaftRequest{Txn: &pb.TxnRequest{Success: []*pb.RequestOp{put}}},
		&pb.InternalRaftRequest{LeaseRevoke: &pb.LeaseRevokeRequest{ID: 0xab}})
	h.Segment()
	return h, "--url=" + dir
}

func wantFiles(t *testing.T, dir string, n int) {
	t.Helper()
	if files, err := os.ReadDir(dir); err != nil || len(files) != n {
		t.Errorf("got the files %v, %v; want %d", files, err, n)
	}
}

func TestListAndVerifyWithAKey(t *testing.T) {
	t.Parallel()
	key, other := filepath.Join(t.TempDir(), "key"), filepath.Join(t.TempDir(), "other")
	h, url := accident(t, expect(t, 0, `^age1\w+\n$`, "keygen", key))
	expect(t, 1, "exists", "keygen", key)
	if info, err := os.Stat(key); err != nil || info.Mode() != 0o600 {
		t.Errorf("the key file: %v, %v", info, err)
	}
	expect(t, 0, "public_key", "keygen", other, "-w=json")
	h.Gap()
	h.Segment()
	expect(t, 0, `c1-0001 +c1 +series1 .* 1-105 +2 .* yes\n.*Gap before c1-0002.*no complete base`, "list", url)
	expect(t, 0, `"encrypted":true.*"to":\{"index":107,"revision":105`, "list", url, "-w=json")
	expect(t, 1, "no continuous backup", "list", "--url", t.TempDir())
	expect(t, 1, "only c1-0001, c1-0002", "list", url, "--chain=c1")
	expect(t, 1, "no key was given.*--identity-file", "verify", url)
	expect(t, 1, "another key", "verify", url, "--identity-file", other)
	expect(t, 0, "is valid.*that equal the replay: 1", "verify", url, "--identity-file", key)
	expect(t, 0, "is valid", "verify", url, "--identity-file", key, "--identity-file", other)
	expect(t, 0, "is valid", "verify", url, "--identity-file", other, "--identity-file", "", "--identity-file", key)
	must(t, os.Truncate(filepath.Join(url[len("--url="):], "c1-0001/log/000000000004"), 10))
	expect(t, 1, "000000000004 is truncated.*--chain c1-0001 --to-revision 102", "verify", url, "--identity-file", key)
}

func TestRestore(t *testing.T) {
	t.Parallel()
	h, url := accident(t, "")
	dir := t.TempDir()
	file, data := "--snapshot-file="+filepath.Join(dir, "s.db"), "--data-dir="+filepath.Join(dir, "new", "m1")
	for pattern, flags := range map[string][]string{
		"does not cover revision 106": {data, "--to-revision=106"},
		"must be positive":            {data, "--to-revision=0"},
		"is not a time":               {data, "--to-time="},
		"only one of":                 {data, "--to-time=1h", "--to-revision=3"},
		"used together":               {data, "--bump-revision=5"},
		"is for a data directory":     {data, file},
	} {
		expect(t, 1, pattern, append([]string{"restore", url}, flags...)...)
	}
	expect(t, 0, "Restored revision 102 .*--to-time is", "restore", url, file, "--to-time=2020-01-01T12:01:42Z")
	expect(t, 1, "exists", "restore", url, file)
	info, err := snapshotfile.Verify(t.Context(), filepath.Join(dir, "s.db"), false, nil)
	if err != nil || info.Revision != 102 || info.Leases != 1 {
		t.Errorf("the snapshot: %+v, %v", info, err)
	}

	two := "--initial-cluster=default=http://localhost:2380,b=http://localhost:2382"
	expect(t, 0, "Warning: .* --to-index 107", "restore", url, two, "--data-dir", t.TempDir())
	h.Now = time.Now().Add(time.Hour)
	last := h.Segment()
	expect(t, 1, "may still be growing.*--to-index 107", "restore", url, two, data)
	segment := filepath.Join(url[len("--url="):], last.Name)
	must(t, os.WriteFile(segment, append(readFile(t, segment), 0), 0o600))
	expect(t, 1, "nothing was restored.* is altered.*--to-revision 105", "restore", url, data)
	expect(t, 1, "nothing was restored", "restore", url, file+"2")
	wantFiles(t, dir, 1)
	expect(t, 0, "start at revision 1105", "restore", url, two, data, "--to-index=107", "--bump-revision=1000",
		"--mark-compacted")
	expect(t, 1, "is not empty", "restore", url, data, "--to-revision=5")
}

func readFile(t *testing.T, path string) []byte {
	data, err := os.ReadFile(path)
	must(t, err)
	return data
}

// logEnd follows the changes, unless a bound has ended them.
const logEnd = `The backup ends with revision \d+ at [^\n]*\n$`

func TestLog(t *testing.T) {
	t.Parallel()
	_, url := accident(t, "")
	out := expect(t, 0, `^TIME.*103 +DELETE +alice +/a/09\n\S+ +103 +DELETE +alice +\.\.\. and 90 more\n`+logEnd,
		"log", "/a/", url, "--deletions")
	if lines := strings.Count(out, "\n"); lines != 12 {
		t.Errorf("got %d lines", lines)
	}
	expect(t, 0, `102 +PUT +- +/b/\\x1b\\xff\n.*104 +PUT +- +/b/txn +\(transaction\)\n.*105 +DELETE .*\(lease ab `,
		"log", "/b/", url)
	expect(t, 0, `KEY\n\S+ +7 +PUT +- +/a/05 = secret\n$`, "log", "", url, "--values", "--from-revision=7",
		"--to-revision=7")
	out = expect(t, 0, `"revision":103,"operation":"DELETE","key":"L2EvMDA=","user":"alice","request":"delete"\}`,
		"log", "/a/", url, "-w=json")
	if lines := strings.Count(out, "\n"); lines != 200 || strings.Contains(out, "value") {
		t.Errorf("got %d lines, or values", lines)
	}
	expect(t, 0, "^No change matches", "log", "/c/", url)
	expect(t, 1, "does not cover revision 200", "log", "", url, "--from-revision=200")
}

func TestExport(t *testing.T) {
	t.Parallel()
	_, url := accident(t, "")
	expect(t, 0, `^/a/00\nsecret\n.*/a/99\nsecret\nKeys as of revision 102 .*: 100\n$`, "export", "/a/", url,
		"--to-revision=102")
	expect(t, 0, `^/b/txn\nv\nKeys`, "export", "", url)
	var pair exported
	must(t, json.Unmarshal([]byte(expect(t, 0, "", "export", "/b", url, "--to-revision=103", "-w=json")), &pair))
	if string(pair.Key) != "/b/\x1b\xff" || pair.Value == nil || pair.Lease != 0xab || pair.LeaseTTL != 60 {
		t.Errorf("got %+v", pair)
	}
}

func TestImportRefusesTheLog(t *testing.T) {
	t.Parallel()
	_, url := accident(t, "")
	changes := expect(t, 0, `"value"`, "log", "/a/00", url, "--values", "-w=json")
	err := new(importer).run(t.Context(), strings.NewReader(changes))
	if err == nil || !strings.Contains(err.Error(), "record 1 is not from") {
		t.Errorf("got %v", err)
	}
}

type closedPipe struct{}

func (closedPipe) Write([]byte) (int, error) { return 0, syscall.EPIPE }

func TestClosedOutputLeavesNothing(t *testing.T) {
	t.Parallel()
	_, url := accident(t, "")
	for _, command := range []string{"log", "export"} {
		dir := t.TempDir()
		status, stderr := execute(t, closedPipe{}, command, "", url, "--to-revision=101", "--temp-dir", dir)
		if status != 0 || stderr != "" {
			t.Errorf("%s: got status %d and %q", command, status, stderr)
		}
		wantFiles(t, dir, 0)
	}
}

func TestLog_ByOneUser(t *testing.T) {
	t.Parallel()
	h, url := accident(t, "")
	asRoot := func(r *pb.InternalRaftRequest) *pb.InternalRaftRequest {
		r.Header = &pb.RequestHeader{Username: "root"}
		return r
	}
	deletion := &pb.TxnRequest{Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestDeleteRange{
		RequestDeleteRange: &pb.DeleteRangeRequest{Key: []byte("/lock/cd")}}}}}
	withdrawal := &pb.TxnRequest{Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestTxn{RequestTxn: deletion}}}}
	h.Apply(&pb.InternalRaftRequest{LeaseGrant: &pb.LeaseGrantRequest{ID: 0xcd, TTL: 60}},
		backuptest.Put("/lock/cd", "", 0xcd), backuptest.Put("/leased", "", 0xcd),
		asRoot(&pb.InternalRaftRequest{Txn: withdrawal}),
		asRoot(&pb.InternalRaftRequest{LeaseRevoke: &pb.LeaseRevokeRequest{ID: 0xcd}}), // an expiry under etcd
		asRoot(backuptest.Put("/own", "", 0)))
	h.Segment()
	expect(t, 0, `^TIME[^\n]*\n\S+ +110 +PUT +root +/own\n`+logEnd, "log", "", url, "--by=root")
	expect(t, 0, `^TIME[^\n]*\n(\S+ +103 +DELETE +alice +[^\n]*\n){11}`+logEnd, "log", "", url, "--by=alice")
	expect(t, 0, "^No change matches", "log", "/b/", url, "--by=alice")
	expect(t, 1, "--by is empty", "log", "", url, "--by=")
}
