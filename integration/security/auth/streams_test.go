//go:build slow

package auth

import (
	"fmt"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/harness"
)

const checksOnce = "etcd checks a watch only when it is created"

func createWatch(id int, key string) string {
	return fmt.Sprintf(`{"create_request":{"watch_id":%d,"key":'%s'}}`, id, key)
}

// watch opens a stream with watch 1 on a key.
func (c caller) watch(t *testing.T, key string) stream {
	t.Helper()
	s := c.open(t, "Watch/Watch", createWatch(1, key))
	s.expect(t, ok)
	return s
}

// expectEvent writes a key and checks that its event is the stream's next response.
func (f *fixture) expectEvent(t *testing.T, s stream, key string) {
	t.Helper()
	f.root.do(t, "KV/Put", `{"key":'`+key+`'}`)
	if r := s.expect(t, ok).(*pb.WatchResponse); len(r.Events) != 1 || string(r.Events[0].Kv.Key) != key {
		t.Fatalf("got %v, want an event on %s", r, key)
	}
}

func (s stream) expectRefusal(t *testing.T) {
	t.Helper()
	if response, got := s.receive(t); !refusal.MatchString(got) {
		t.Errorf("%s: got %q (%v), want a refusal", s.method.fullName, got, response)
	}
}

func TestWatch_StreamOutlivesRefusals(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	f := start(t)
	t.Run("a denied create", func(t *testing.T) {
		s := f.reader.watch(t, "/a/1")
		s.send(t, createWatch(2, "/b/k"))
		s.send(t, createWatch(3, "/a/3"))
		if r := s.expect(t, cancelled(denied)).(*pb.WatchResponse); !r.Created || !r.Canceled || r.WatchId != -1 {
			t.Errorf("got %v, want created and canceled with ID -1", r)
		}
		s.expect(t, ok)
		f.root.do(t, "KV/Put", `{"key":'/b/k'}`)
		f.expectEvent(t, s, "/a/1")
		f.expectEvent(t, s, "/a/3")
		s.send(t, `{"cancel_request":{"watch_id":1}}`)
		if r := s.expect(t, ok).(*pb.WatchResponse); !r.Canceled || r.WatchId != 1 {
			t.Errorf("got %v, want watch 1 canceled", r)
		}
	})
	t.Run("one of two permissions is revoked", func(t *testing.T) {
		harness.TroupeOnly(t, checksOnce)
		s := f.newUser(t, "both", prefix("READ", "/a"), prefix("READ", "/b")).watch(t, "/a/k")
		s.send(t, createWatch(2, "/b/k"))
		s.expect(t, ok)
		f.root.do(t, "Auth/RoleRevokePermission", `{"role":"both","key":'/b/',"range_end":'/b0'}`)
		if r := s.expect(t, cancelled(denied)).(*pb.WatchResponse); !r.Canceled || r.WatchId != 2 {
			t.Errorf("got %v, want watch 2 canceled", r)
		}
		f.root.do(t, "KV/Put", `{"key":'/b/k'}`)
		f.expectEvent(t, s, "/a/k")
		f.root.do(t, "Auth/RoleGrantPermission", `{"name":"both","perm":{"key":'/b/k'}}`)
		s.send(t, createWatch(2, "/b/k"))
		s.expect(t, ok)
		f.expectEvent(t, s, "/b/k")
	})
	t.Run("auth is disabled", func(t *testing.T) {
		s := f.reader.watch(t, "/a/k")
		f.root.do(t, "Auth/AuthDisable", `{}`)
		f.expectEvent(t, s, "/a/k")
		s.send(t, createWatch(2, "/b/k"))
		s.expect(t, ok)
	})
}

func TestRunningCalls_EndWhenAccessIsLost(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	harness.TroupeOnly(t, checksOnce)
	f := prepare(t, harness.Options{})
	f.checkLoss(t, f.anonymous, func() { f.enable(t) })
	for name, request := range map[string]string{
		"RoleRevokePermission": `{"role":"$name","key":'/a/',"range_end":'/a0'}`,
		"RoleGrantPermission":  `{"name":"$name","perm":` + prefix("WRITE", "/a") + `}`,
		"UserRevokeRole":       `{"name":"$name","role":"$name"}`,
		"RoleDelete":           `{"role":"$name"}`,
		"UserDelete":           `{"name":"$name"}`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel() // each waits for the end of a suspension
			f := start(t)
			f.checkLoss(t, f.newUser(t, name, prefix("READWRITE", "/a")), func() {
				f.root.do(t, "Auth/"+name, strings.ReplaceAll(request, "$name", name))
			})
		})
	}
}

// checkLoss starts a watch, an Observe and a waiting Lock and Campaign. None may succeed after revoke has returned.
func (f *fixture) checkLoss(t *testing.T, who caller, revoke func()) {
	dir := "/a/" + who.name
	contend := func() string {
		id := f.root.do(t, "Lease/LeaseGrant", `{"TTL":3600}`).(*pb.LeaseGrantResponse).ID
		return fmt.Sprintf(`{"name":'%s',"lease":"%d"}`, dir, id)
	}
	f.root.do(t, "KV/Put", `{"key":'`+dir+`/holder'}`)
	watch, observe := who.watch(t, dir+"/holder"), who.open(t, "Election/Observe", `{"name":'`+dir+`'}`)
	observe.expect(t, ok)
	lock, campaign := who.open(t, "Lock/Lock", contend()), who.open(t, "Election/Campaign", contend())
	f.awaitKeys(t, dir, 3)
	revoke()
	f.root.do(t, "KV/Put", `{"key":'`+dir+`/holder',"value":'secret'}`)
	for _, s := range []stream{watch, observe, lock, campaign} {
		s.expectRefusal(t)
	}
	f.awaitKeys(t, dir, 1) // a key left in the queue would block later contenders until its lease expires
}

// The member removes a refused waiter's key on its own authority. That must not let a caller release another's lock.
func TestLock_RefusalRemovesOnlyTheCallersOwnKey(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	f := start(t)
	const held = `{"name":'/a/lock',"lease":1}`
	f.writer.do(t, "Lease/LeaseGrant", `{"ID":1,"TTL":3600}`)
	f.writer.do(t, "Lock/Lock", held)
	for _, who := range f.callers()[:writers] {
		who.open(t, "Lock/Lock", held).expectRefusal(t)
		who.open(t, "Election/Campaign", held).expectRefusal(t)
		who.open(t, "Lock/Lock", `{"name":'/a/lock'}`).expectRefusal(t)
	}
	// This user is refused later: after the transaction has found the key, when the call reads the queue.
	f.newUser(t, "one-key", `{"permType":"READWRITE","key":'/a/lock/1'}`).open(t, "Lock/Lock", held).expectRefusal(t)
	f.awaitKeys(t, "/a/lock", 1)

	t.Run("a waiter's password changes", func(t *testing.T) {
		harness.TroupeOnly(t, "etcd removes a waiter's key with the waiter's token")
		f.writer.do(t, "Lease/LeaseGrant", `{"ID":2,"TTL":3600}`)
		waiter := f.writer.open(t, "Lock/Lock", `{"name":'/a/lock',"lease":2}`)
		f.awaitKeys(t, "/a/lock", 2)
		f.root.do(t, "Auth/UserChangePassword", `{"name":"writer","password":"new"}`)
		f.root.do(t, "Lock/Unlock", `{"key":'/a/lock/1'}`)
		waiter.expectRefusal(t)
		f.awaitKeys(t, "/a/lock", 0)
	})
}

// Setting the same password again revokes a simple token, as its expiry does. Any change of a role outdates a JWT.
func TestWaitingCalls_OutlastTheirToken(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	harness.TroupeOnly(t, "etcd uses the token again after the wait")
	for _, kind := range []string{"simple", "jwt,sign-method=HS256,priv-key=" + newKey(t, "HS256").private} {
		f := start(t, "--auth-token="+kind)
		f.root.do(t, "KV/Put", `{"key":'/a/queue/holder'}`)
		observe := f.writer.open(t, "Election/Observe", `{"name":'/a/queue'}`)
		observe.expect(t, ok)
		var waiters []stream
		for i, call := range []string{"Lock/Lock", "Election/Campaign"} {
			f.root.do(t, "Lease/LeaseGrant", fmt.Sprintf(`{"ID":%d,"TTL":3600}`, i+1))
			waiters = append(waiters, f.writer.open(t, call, fmt.Sprintf(`{"name":'/a/queue',"lease":%d}`, i+1)))
			f.awaitKeys(t, "/a/queue", int64(i+2))
		}
		f.root.do(t, "Auth/UserChangePassword", credentials("writer"))
		f.root = f.login(t, "root")
		if _, got := f.writer.call(t, "Lock/Lock", `{"name":'/a/other',"lease":1}`); got == ok {
			t.Fatal("the token still begins a call")
		}
		for i, owner := range []string{"holder", "1"} {
			f.root.do(t, "KV/DeleteRange", `{"key":'/a/queue/`+owner+`'}`)
			waiters[i].expect(t, ok)
			observe.expect(t, ok)
		}
	}
}
