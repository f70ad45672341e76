package gateway

import (
	"context"
	"sync"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"troupe/proto"
	"troupe/storeactor"
)

// reportingStore is a Store with reports on its keys.
type reportingStore struct {
	Store
	report func(context.Context, storeactor.KeyspaceQuery) (storeactor.Keyspace, error)
}

// Keyspace is part of Store.
func (s reportingStore) Keyspace(ctx context.Context, q storeactor.KeyspaceQuery) (storeactor.Keyspace, error) {
	return s.report(ctx, q)
}

func newReportingEdge(t *testing.T,
	report func(context.Context, storeactor.KeyspaceQuery) (storeactor.Keyspace, error)) *edge {
	t.Helper()
	return newReadyEdge(t, func(c *Config) { c.Store = reportingStore{c.Store, report} })
}

// TestKeyspace_ReportsAreMadeOneAtATime fills the places of those who wait.
func TestKeyspace_ReportsAreMadeOneAtATime(t *testing.T) {
	running, atOnce, most := make(chan struct{}), 0, 0
	var mu sync.Mutex
	e := newReportingEdge(t, func(ctx context.Context, _ storeactor.KeyspaceQuery) (storeactor.Keyspace, error) {
		mu.Lock()
		atOnce++
		most = max(most, atOnce)
		mu.Unlock()
		defer func() { mu.Lock(); atOnce--; mu.Unlock() }()
		select {
		case <-running:
			return storeactor.Keyspace{}, nil
		case <-ctx.Done():
			return storeactor.Keyspace{}, context.Cause(ctx)
		}
	})
	conn := e.conn
	ask := func(ctx context.Context) error {
		return conn.Invoke(ctx, "/"+serviceIntrospect+"/Keyspace", &proto.KeyspaceRequest{}, new(proto.KeyspaceReport))
	}
	leaving, leave := context.WithCancel(within(t))
	left := make(chan error, 1)
	go func() { left <- ask(leaving) }()
	eventually(t, "the first report is made", func() bool { mu.Lock(); defer mu.Unlock(); return atOnce == 1 })
	const keyspaceWaitersMax = 8
	answers := make(chan error, keyspaceWaitersMax+1)
	for range keyspaceWaitersMax + 1 {
		go func() { answers <- ask(within(t)) }()
	}
	if err := <-answers; status.Code(err) != codes.ResourceExhausted {
		t.Errorf("one too many: %v", err)
	}
	if status, body := get(t, e, "/debug/keyspace"); status != 429 {
		t.Errorf("one too many over HTTP: %d %s", status, body)
	}
	leave()
	if err := <-left; status.Code(err) != codes.Canceled {
		t.Errorf("who left: %v", err)
	}
	close(running)
	for range keyspaceWaitersMax {
		if err := <-answers; err != nil {
			t.Error(err)
		}
	}
	if most != 1 {
		t.Errorf("%d reports at a time", most)
	}
}

func TestKeyspace_WaitsUntilTheMemberServes(t *testing.T) {
	report := func(context.Context, storeactor.KeyspaceQuery) (storeactor.Keyspace, error) {
		return storeactor.Keyspace{}, nil
	}
	e := newEdge(t, func(c *Config) { c.Store = reportingStore{c.Store, report} })
	if status, body := get(t, e, "/debug/keyspace"); status != 503 {
		t.Errorf("before it is ready: %d %s", status, body)
	}
	e.ready()
	if status, body := get(t, e, "/debug/keyspace"); status != 200 {
		t.Errorf("once it is ready: %d %s", status, body)
	}
}
