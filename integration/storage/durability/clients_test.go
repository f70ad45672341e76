//go:build slow

package durability

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"troupe/integration/harness"
	"troupe/integration/internal/history"
)

const (
	clientCount   = 8
	keysPerClient = 6
)

// tally says how far the clients have come, across all rounds. What they did is in the history.
type tally struct {
	sync.Mutex
	puts, deletes int
	// compacted is the highest compaction that was acknowledged.
	compacted int64
	leases    []int64
}

func (t *tally) note(change func()) {
	t.Lock()
	defer t.Unlock()
	change()
}

// enough reports whether each kind of write was acknowledged often enough for the test to mean something.
func (t *tally) enough() bool {
	t.Lock()
	defer t.Unlock()
	return t.puts >= 100 && t.deletes >= 20 && t.compacted > 0
}

// load runs the eight clients against the server until it dies under them.
type load struct {
	calls  *history.Recorder
	done   *tally
	server *harness.Server
	round  int
	killed atomic.Bool // from here on requests may fail

	mu     sync.Mutex
	errors []error // what must never happen; requests that fail with the server are not part of it
}

// run returns when every client has lost the server.
func (l *load) run(ctx context.Context) {
	var group sync.WaitGroup
	for client := range clientCount {
		group.Go(func() {
			conn, err := l.server.Dial()
			if err != nil {
				l.fail(err)
				return
			}
			defer conn.Close()
			random := rand.New(rand.NewPCG(*seedFlag+uint64(l.round), uint64(client)))
			recorded := l.calls.Conn(fmt.Sprint("client ", client), "", conn)
			for number := 0; l.request(ctx, recorded, random, client, number); number++ {
			}
			if !l.killed.Load() {
				l.fail(fmt.Errorf("a request of client %d failed before the kill", client))
			}
		})
	}
	group.Wait()
}

func (l *load) fail(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.errors = append(l.errors, err)
}

// request sends one request and reports whether the server still answers.
func (l *load) request(ctx context.Context, conn grpc.ClientConnInterface, random *rand.Rand, client, number int) bool {
	key := fmt.Sprintf("client %d/key %d", client, random.IntN(keysPerClient))
	switch n := random.IntN(1000); {
	case n < 680:
		return l.put(ctx, conn, key, fmt.Sprintf("round %d number %d", l.round, number), 0)
	case n < 880:
		_, err := pb.NewKVClient(conn).DeleteRange(ctx, &pb.DeleteRangeRequest{Key: []byte(key)})
		return l.count(err, func() { l.done.deletes++ })
	case n < 910:
		id := int64(l.round)*1_000_000 + int64(client)*100_000 + int64(number) + 1
		return l.grant(ctx, conn, id, fmt.Sprintf("client %d/leased %d/%d", client, l.round, number))
	case n < 914:
		return l.compact(ctx, conn, random)
	default:
		_, err := pb.NewKVClient(conn).Range(ctx, &pb.RangeRequest{Key: []byte(key)})
		return err == nil
	}
}

// count notes a request that was acknowledged, and reports whether it was.
func (l *load) count(err error, change func()) bool {
	if err == nil {
		l.done.note(change)
	}
	return err == nil
}

func (l *load) put(ctx context.Context, conn grpc.ClientConnInterface, key, value string, lease int64) bool {
	_, err := pb.NewKVClient(conn).Put(ctx, &pb.PutRequest{Key: []byte(key), Value: []byte(value), Lease: lease})
	return l.count(err, func() { l.done.puts++ })
}

// grant makes a lease that outlives the test and attaches a key to it.
func (l *load) grant(ctx context.Context, conn grpc.ClientConnInterface, id int64, key string) bool {
	_, err := pb.NewLeaseClient(conn).LeaseGrant(ctx, &pb.LeaseGrantRequest{ID: id, TTL: 100_000})
	return l.count(err, func() { l.done.leases = append(l.done.leases, id) }) && l.put(ctx, conn, key, "leased", id)
}

// compact compacts at the head or a little behind it; that another client was faster is no failure.
func (l *load) compact(ctx context.Context, conn grpc.ClientConnInterface, random *rand.Rand) bool {
	revision := l.calls.Revision()
	if random.IntN(2) == 0 {
		revision -= random.Int64N(40)
	}
	request := &pb.CompactionRequest{Revision: revision, Physical: random.IntN(2) == 0}
	_, err := pb.NewKVClient(conn).Compact(ctx, request)
	return l.count(err, func() { l.done.compacted = max(l.done.compacted, revision) }) || isCompacted(err)
}
