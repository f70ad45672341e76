//go:build slow

package learners

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
	"troupe/integration/testpki"
)

const (
	notForLearner   = "rpc not supported for learner"
	notInSync       = "in sync with leader"
	readOnlyRefusal = "--learner-role=read-only"
)

// waitRefusal requires that a promotion never succeeds, and in the end fails with the text.
func waitRefusal(t *testing.T, via, learner *clustertest.Member, text string) {
	t.Helper()
	clustertest.Retry(t, "a refusal by "+via.String(), func(ctx context.Context) error {
		_, err := via.API.MemberPromote(ctx, &pb.MemberPromoteRequest{ID: learner.ID})
		if err == nil {
			t.Fatalf("%s promoted %s", via, learner)
		}
		if strings.Contains(err.Error(), text) {
			return nil
		}
		return err
	})
}

func login(t *testing.T, m *clustertest.Member, user, password string) *clientv3.Client {
	t.Helper()
	c, err := clientv3.New(clientv3.Config{Endpoints: []string{m.URL}, TLS: m.TLS, Username: user, Password: password,
		DialTimeout: clustertest.Timeout, Logger: zap.NewNop()})
	must(t, err)
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// startSecured starts a voter and a read-only learner with TLS and authentication.
func startSecured(t *testing.T) (voter, learner *clustertest.Member) {
	t.Helper()
	c := clustertest.Start(t, clustertest.Options{Kinds: clustertest.Of(1, harness.Troupe), CA: testpki.NewCA("ca"),
		Args: []string{"--bcrypt-cost=4"}})
	voter, learner = c.Members[0], addLearner(t, c, "--learner-role=read-only")
	c.EnableAuth(t)
	return voter, learner
}

func TestReadOnlyWithAuthAndTLS(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	voter, learner := startSecured(t)
	writer := login(t, voter, "root", clustertest.RootPassword)
	reader := login(t, learner, "root", clustertest.RootPassword)
	ctx := harness.Context(t, clustertest.Timeout)
	checkReads(t, writer, reader)
	checkWritesRefused(t, reader)
	_, err := writer.UserAdd(ctx, "guest", "secret")
	must(t, err)
	_, err = login(t, learner, "guest", "secret").Get(ctx, "key")
	wantError(t, err, "permission denied")
	_, err = writer.MemberPromote(ctx, learner.ID)
	wantError(t, err, readOnlyRefusal)

	clustertest.Retry(t, "readiness", func(context.Context) error {
		if status, body := learner.Page(t, "/readyz"); status != http.StatusOK {
			return errors.New(body)
		}
		return nil
	})
	// clientv3 logs in for each new stream, which needs the voter.
	watch := reader.Watch(clientv3.WithRequireLeader(ctx), "key")
	voter.Kill(t)
	_, err = reader.Get(ctx, "key", clientv3.WithSerializable())
	must(t, err)
	end := <-watch
	wantError(t, end.Err(), "no leader")
}

// checkReads requires each kind of read to see the write just before it.
func checkReads(t *testing.T, writer, reader *clientv3.Client) {
	ctx := harness.Context(t, clustertest.Timeout)
	events := reader.Watch(ctx, "key", clientv3.WithRev(1))
	kv, get := pb.NewKVClient(reader.ActiveConnection()), &pb.RangeRequest{Key: []byte("key")}
	for i := range 30 {
		want := fmt.Sprint(i)
		_, err := writer.Put(ctx, "key", want)
		must(t, err)
		var got *pb.RangeResponse
		switch i % 3 {
		case 0:
			got, err = kv.Range(ctx, get)
			must(t, err)
		case 1:
			txn, err := reader.Txn(ctx).Then(clientv3.OpGet("key")).Commit()
			must(t, err)
			got = txn.Responses[0].GetResponseRange()
		default:
			stream, err := kv.RangeStream(ctx, get)
			must(t, err)
			part, err := stream.Recv()
			must(t, err)
			got = part.RangeResponse
		}
		if len(got.Kvs) != 1 || string(got.Kvs[0].Value) != want {
			t.Fatalf("read %v, want %s", got.Kvs, want)
		}
		if r := <-events; len(r.Events) != 1 || string(r.Events[0].Kv.Value) != want {
			t.Fatalf("watched %v (%v), want %s", r.Events, r.Err(), want)
		}
	}
}

func checkWritesRefused(t *testing.T, reader *clientv3.Client) {
	ctx := harness.Context(t, clustertest.Timeout)
	put := clientv3.OpPut("key", "refused")
	txn := clientv3.OpTxn(nil, nil, []clientv3.Op{put})
	for _, op := range []clientv3.Op{put, clientv3.OpDelete("key"), txn, clientv3.OpTxn(nil, []clientv3.Op{txn}, nil)} {
		_, err := reader.Do(ctx, op)
		wantError(t, err, notForLearner)
	}
	_, err := reader.Grant(ctx, 60)
	wantError(t, err, notForLearner)
	_, err = pb.NewMaintenanceClient(reader.ActiveConnection()).Alarm(ctx,
		&pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, Alarm: pb.AlarmType_NOSPACE})
	wantError(t, err, notForLearner)
}
