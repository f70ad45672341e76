//go:build slow

package troupectl

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"

	"troupe/integration/harness"
)

// failingKV passes calls on to a member, except that it refuses the write of /k/1, and loses the answer to that of
// /k/2. The refusal waits for the latter, since a command begins no write after a failure.
type failingKV struct {
	pb.UnimplementedKVServer
	member pb.KVClient
	lost   chan struct{}
}

func (k failingKV) Range(ctx context.Context, r *pb.RangeRequest) (*pb.RangeResponse, error) {
	return k.member.Range(ctx, r)
}

func (k failingKV) Txn(ctx context.Context, r *pb.TxnRequest) (*pb.TxnResponse, error) {
	switch string(r.Success[len(r.Success)-1].GetRequestPut().GetKey()) {
	case "/k/1":
		select {
		case <-k.lost:
		case <-ctx.Done():
		}
		return nil, rpctypes.ErrGRPCNoSpace
	case "/k/2":
		defer close(k.lost)
		if _, err := k.member.Txn(ctx, r); err != nil {
			return nil, err
		}
		return nil, rpctypes.ErrGRPCTimeout
	}
	return k.member.Txn(ctx, r)
}

// withFailures runs a command that writes /k/0 to /k/2 through a failingKV.
func (r revertRig) withFailures(stdin string, args ...string) harness.Output {
	r.t.Helper()
	r.fill(3, "present")
	kv := grpc.NewServer()
	pb.RegisterKVServer(kv, failingKV{member: pb.NewKVClient(r.server.Conn(r.t)), lost: make(chan struct{})})
	// Like a member, the port also answers HTTP/1.1, over which troupectl asks for /metrics and /readyz. gRPC's own
	// listener would speak first, and Go's HTTP client logs that to stderr if it has not sent its request yet.
	server := httptest.NewUnstartedServer(kv)
	server.Config.Protocols = new(http.Protocols)
	server.Config.Protocols.SetHTTP1(true)
	server.Config.Protocols.SetUnencryptedHTTP2(true)
	server.Start()
	defer server.Close()
	c := troupectl(r.t, server.Listener.Addr().String())
	c.stdin = stdin
	out := c.run(r.t, args...)
	equal(r.t, out.Code, 1)
	r.expect("/k/", map[string]keyState{"/k/0": {value: "new"}, "/k/1": {value: "present"}, "/k/2": {value: "new"}})
	return out
}

func TestWritesOfSeveralKeys_TellWrittenUnwrittenAndUnansweredApart(t *testing.T) {
	t.Parallel()
	r := newRevertRig(t, harness.Troupe)
	const (
		listed = `not written:\nunwritten +/k/1\n.*got no answer.*\nunanswered +/k/2\n`
		counts = `: 1\nKeys that remain: 2\nOf those, keys without an answer: 1\n`
		inJSON = `"keys":\[{"key":"L2svMA==","action":"overwrite"}\],"unwritten":\["L2svMQ=="\],"unanswered":\["L2svMg=="\]`
	)
	revert := []string{"revert", "/k/", "--prefix", "--yes", "--max-txn-ops=1", toRevision(r.fill(3, "new"))}
	exported := r.ok(t, "get", "/k/", "--prefix", "-w=json")
	file := r.ok(t, "export", "/k/")

	matches(t, r.withFailures("", revert...).Stdout, listed+"Keys reverted"+counts+"(?s).*To undo all writes")
	matches(t, r.withFailures("", append(revert, "-w=json")...).Stdout, inJSON+`.*"remaining":2`)

	out := r.withFailures(file, "import", "-", "--yes")
	matches(t, out.Stdout, listed+`Only this is known to be done:\noverwrite +/k/0\n`+
		`To undo what is known to be done: troupectl revert /k/ .*\nKeys written`+counts)
	matches(t, r.withFailures(file, "import", "-", "--yes", "-w=json").Stdout, inJSON+`.*"remaining":2`)

	matches(t, r.withFailures(exported, "backup", "import", "--overwrite").Stderr, `^overwrite +/k/0\n.*`+listed)
}
