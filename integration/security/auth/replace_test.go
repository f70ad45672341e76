//go:build slow

package auth

import (
	"errors"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/harness"
)

func TestWatch_OutlivesAReplacedPermission(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	type call struct{ method, request string }
	permit := call{"RoleGrantPermission", `{"name":"app","perm":` + prefix("READWRITE", "/a") + `}`}
	assign := call{"UserGrantRole", `{"user":"app","role":"app"}`}
	f := start(t)
	app := f.newUser(t, "app", prefix("READWRITE", "/a"))
	for _, calls := range [][]call{
		{{"RoleRevokePermission", `{"role":"app","key":'/a/',"range_end":'/a0'}`}, permit},
		{{"UserRevokeRole", `{"name":"app","role":"app"}`}, assign},
		{{"RoleDelete", `{"role":"app"}`}, {"RoleAdd", `{"name":"app"}`}, permit, assign},
	} {
		watch := app.watch(t, "/a/k")
		for _, c := range calls {
			f.root.do(t, "Auth/"+c.method, c.request)
			f.root.do(t, "KV/Put", `{"key":'/a/k'}`)
		}
		for events := 0; events < len(calls); {
			events += len(watch.expect(t, ok).(*pb.WatchResponse).Events)
		}
		f.expectEvent(t, watch, "/a/k")
	}
}

func TestLockAndObserve_OutliveAReplacedPermission(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	harness.TroupeOnly(t, checksOnce)
	f := start(t)
	app := f.newUser(t, "app", prefix("READWRITE", "/a"))
	f.root.do(t, "Lease/LeaseGrant", `{"ID":1,"TTL":3600}`)
	f.root.do(t, "Lock/Lock", `{"name":'/a/lock',"lease":1}`)
	waiter := app.open(t, "Lock/Lock", `{"name":'/a/lock'}`)
	observer := app.open(t, "Election/Observe", `{"name":'/a/lock'}`)
	observer.expect(t, ok)
	harness.Eventually(t, waitTimeout, "the waiter's two watches and the observer's one", func() error {
		if _, page := f.Page(t, "/metrics"); !strings.Contains(page, "\netcd_debugging_mvcc_watcher_total 3\n") {
			return errors.New("they are not all running")
		}
		return nil
	})
	f.root.do(t, "Auth/UserRevokeRole", `{"name":"app","role":"app"}`)
	f.root.do(t, "Lock/Unlock", `{"key":'/a/lock/1'}`)
	f.root.do(t, "Auth/UserGrantRole", `{"user":"app","role":"app"}`)
	waiter.expect(t, ok)
	observer.expect(t, ok)
}

func TestWatch_OfARecreatedUserNeedsANewLogin(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	harness.TroupeOnly(t, checksOnce)
	f := start(t)
	withToken := f.newUser(t, "app", prefix("READ", "/a")).watch(t, "/a/k")
	withPassword := f.goClient(t, "app").Watch(harness.Context(t, waitTimeout), "/a/k")
	f.root.do(t, "Auth/UserDelete", `{"name":"app"}`)
	missed := f.root.do(t, "KV/Put", `{"key":'/a/k'}`).(*pb.PutResponse).Header.Revision
	f.root.do(t, "Auth/UserAdd", credentials("app"))
	f.root.do(t, "Auth/UserGrantRole", `{"user":"app","role":"app"}`)
	withToken.expectRefusal(t)
	if r := <-withPassword; len(r.Events) != 1 || r.Events[0].Kv.ModRevision != missed {
		t.Errorf("got events %v and error %v, want revision %d", r.Events, r.Err(), missed)
	}
}
