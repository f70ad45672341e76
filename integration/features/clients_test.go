package features

import (
	"errors"
	"io"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
	"troupe/integration/testpki"
)

// Each case acts on one member and sees the effect on another.
func TestClients_OverMutualTLS(t *testing.T) {
	t.Parallel()
	c := startCluster(t, clustertest.Options{CA: testpki.NewCA("features")})
	a := c.Members[1].Server
	b := c.Members[2].Server
	t.Run("transaction", func(t *testing.T) { onlyOneCreates(t, a, b) })
	t.Run("watch and lease", func(t *testing.T) { watchSeesALeaseEnd(t, a, b) })
	t.Run("lock", func(t *testing.T) { lockExcludes(t, a, b) })
	t.Run("election", func(t *testing.T) { electionNamesItsWinner(t, a, b) })
	t.Run("JSON", func(t *testing.T) { jsonReads(t, a, b) })
}

func onlyOneCreates(t *testing.T, a, b *harness.Server) {
	ctx := harness.Context(t, clustertest.Timeout)
	absent := clientv3.Compare(clientv3.CreateRevision("owner"), "=", 0)
	for _, s := range []*harness.Server{a, b} {
		_, err := s.Client(t).Txn(ctx).If(absent).Then(clientv3.OpPut("owner", s.URL)).Commit()
		must(t, err)
	}
	requireValue(t, b, "owner", a.URL)
}

func watchSeesALeaseEnd(t *testing.T, a, b *harness.Server) {
	ctx := harness.Context(t, clustertest.Timeout)
	session := newSession(t, a)
	written, err := session.Client().Put(ctx, "service", "up", clientv3.WithLease(session.Lease()))
	must(t, err)
	watch := b.Client(t).Watch(ctx, "service", clientv3.WithRev(written.Header.Revision))
	if r := <-watch; len(r.Events) != 1 || !r.Events[0].IsCreate() {
		t.Fatalf("after the put: %v, %v", r.Events, r.Err())
	}
	must(t, session.Close())
	if r := <-watch; len(r.Events) != 1 || r.Events[0].Type != clientv3.EventTypeDelete {
		t.Fatalf("after the lease's end: %v, %v", r.Events, r.Err())
	}
}

func lockExcludes(t *testing.T, a, b *harness.Server) {
	ctx := harness.Context(t, clustertest.Timeout)
	first := concurrency.NewMutex(newSession(t, a), "lock")
	second := concurrency.NewMutex(newSession(t, b), "lock")
	must(t, first.Lock(ctx))
	if err := second.TryLock(ctx); !errors.Is(err, concurrency.ErrLocked) {
		t.Fatalf("taking a held lock: %v", err)
	}
	must(t, first.Unlock(ctx))
	must(t, second.TryLock(ctx))
}

func electionNamesItsWinner(t *testing.T, a, b *harness.Server) {
	ctx := harness.Context(t, clustertest.Timeout)
	must(t, concurrency.NewElection(newSession(t, a), "election").Campaign(ctx, "winner"))
	leader, err := concurrency.NewElection(newSession(t, b), "election").Leader(ctx)
	must(t, err)
	requireText(t, string(leader.Kvs[0].Value), "winner")
}

func jsonReads(t *testing.T, a, b *harness.Server) {
	put(t, a, "foo", "bar")
	r, err := b.HTTPClient().Post(b.URL+"/v3/kv/range", "application/json", strings.NewReader(`{"key":"Zm9v"}`))
	must(t, err)
	defer r.Body.Close()
	body, err := io.ReadAll(r.Body)
	must(t, err)
	requireText(t, string(body), `"YmFy"`)
}

func newSession(t *testing.T, s *harness.Server) *concurrency.Session {
	session, err := concurrency.NewSession(s.Client(t))
	must(t, err)
	t.Cleanup(session.Orphan)
	return session
}
