//go:build slow

package auth

import (
	"bufio"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/coder/websocket"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"troupe/integration/harness"
	"troupe/proto"
)

// goClient returns etcd's client with a user's password, or without credentials for "".
func (f *fixture) goClient(t *testing.T, user string) *clientv3.Client {
	t.Helper()
	c, err := clientv3.New(clientv3.Config{Endpoints: []string{f.URL}, Username: user, Password: password(user),
		DialTimeout: waitTimeout, Logger: zap.NewNop()})
	must(t, err)
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// expectPuts writes a key repeatedly, and requires the events of exactly these writes.
func (f *fixture) expectPuts(t *testing.T, watch clientv3.WatchChan, key string) {
	t.Helper()
	var want []int64
	for range 10 {
		want = append(want, f.root.do(t, "KV/Put", `{"key":'`+key+`'}`).(*pb.PutResponse).Header.Revision)
	}
	for len(want) > 0 {
		r, open := <-watch
		if !open || r.Err() != nil {
			t.Fatalf("the watch ended before revision %d: %v", want[0], r.Err())
		}
		for _, e := range r.Events {
			if len(want) == 0 || e.Kv.ModRevision != want[0] {
				t.Fatalf("got revision %d, want %v", e.Kv.ModRevision, want)
			}
			want = want[1:]
		}
	}
}

func expectWatchError(t *testing.T, watch clientv3.WatchChan, want error) {
	t.Helper()
	if r := <-watch; len(r.Events) > 0 || !strings.Contains(fmt.Sprint(r.Err()), want.Error()) {
		t.Errorf("got events %v and error %v, want %v", r.Events, r.Err(), want)
	}
}

func TestAuthEnable_GoClientsWithAPasswordGoOn(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	f, ctx := prepare(t, harness.Options{}), harness.Context(t, waitTimeout)
	client := f.goClient(t, "writer")
	watch := client.Watch(ctx, "/a/w")
	f.expectPuts(t, watch, "/a/w")

	lease := f.root.do(t, "Lease/LeaseGrant", `{"TTL":15}`).(*pb.LeaseGrantResponse).ID
	renewals, err := client.KeepAlive(ctx, clientv3.LeaseID(lease))
	must(t, err)
	<-renewals

	// This client has no stream that would make it log in.
	contender, locked := f.goClient(t, "writer"), make(chan error, 1)
	f.root.do(t, "KV/Put", `{"key":'/a/lock/holder'}`)
	f.root.do(t, "Lease/LeaseGrant", `{"ID":1,"TTL":3600}`)
	go func() {
		locked <- contender.ActiveConnection().Invoke(ctx, "/v3lockpb.Lock/Lock",
			&proto.LockRequest{Name: []byte("/a/lock"), Lease: 1}, new(proto.LockResponse))
	}()
	f.awaitKeys(t, "/a/lock", 2)

	f.enable(t)
	f.expectPuts(t, watch, "/a/w")
	f.root.do(t, "Lock/Unlock", `{"key":'/a/lock/holder'}`)
	must(t, <-locked)
	after := f.root.do(t, "KV/Put", `{"key":'/a/k'}`).(*pb.PutResponse).Header.Revision
	for r := range renewals {
		if r.Revision >= after {
			return
		}
	}
	t.Error("the lease was not renewed after auth enable")
}

func TestAuthEnable_AnonymousWatchesEndWithTheReason(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	harness.TroupeOnly(t, checksOnce)
	f, ctx := prepare(t, harness.Options{}), harness.Context(t, waitTimeout)
	anonymous, stranger := f.goClient(t, "").Watch(ctx, "/a/w"), f.goClient(t, "stranger").Watch(ctx, "/a/w")
	const create = `{"create_request":{"key":'/a/w'}}`
	response := f.anonymous.request(t, http.MethodPost, "/v3/watch", create)
	defer response.Body.Close()
	lines := bufio.NewReader(response.Body)
	socket, _, err := websocket.Dial(ctx, f.URL+"/v3/watch", nil)
	must(t, err)
	defer func() { _ = socket.CloseNow() }()
	must(t, socket.Write(ctx, websocket.MessageText, []byte(expand(create))))
	expectJSON := func(want string) {
		line, err := lines.ReadBytes('\n')
		must(t, err)
		_, message, err := socket.Read(ctx)
		must(t, err)
		if !strings.Contains(string(line), want) || !strings.Contains(string(message), want) {
			t.Errorf("got %s and, over the websocket, %s; want %s", line, message, want)
		}
	}
	expectJSON(`"created"`)

	f.enable(t).root.do(t, "KV/Put", `{"key":'/a/w'}`)
	expectWatchError(t, anonymous, rpctypes.ErrUserEmpty)
	expectWatchError(t, stranger, rpctypes.ErrPermissionDenied)
	expectJSON(rpctypes.ErrUserEmpty.Error())
}

func TestRevocation_GoClientSeesTheDenialAndKeepsItsOtherWatches(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	harness.TroupeOnly(t, checksOnce)
	f, ctx := start(t), harness.Context(t, waitTimeout)
	f.addUser(t, "both", prefix("READ", "/a"), prefix("READ", "/b"))
	client := f.goClient(t, "both")
	kept, lost := client.Watch(ctx, "/a/w"), client.Watch(ctx, "/b/w")
	f.root.do(t, "Auth/RoleRevokePermission", `{"role":"both","key":'/b/',"range_end":'/b0'}`)
	f.root.do(t, "KV/Put", `{"key":'/b/w'}`)
	f.expectPuts(t, kept, "/a/w")
	expectWatchError(t, lost, rpctypes.ErrPermissionDenied)
	f.expectPuts(t, kept, "/a/w")
}
