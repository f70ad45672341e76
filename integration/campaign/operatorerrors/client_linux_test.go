//go:build long

package operatorerrors

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials/insecure"
)

const (
	// Each key under prefix is put once. hotKey is overwritten, so that a compaction has something to remove.
	prefix    = "slips/"
	prefixEnd = "slips0"
	hotKey    = "hot"

	callTimeout = time.Second
	callPause   = 100 * time.Millisecond
	// retryPause is short, because a member may serve wrongly for only a moment after its start.
	retryPause = 20 * time.Millisecond
)

// client calls one member.
type client struct {
	// conn is not recorded.
	conn *grpc.ClientConn
	// lastRead is when the last answered read began, and cluster is the ID in that answer.
	lastRead atomic.Pointer[time.Time]
	cluster  atomic.Uint64
	// clusters has the IDs in all its answers.
	clusters sync.Map
}

func (r *round) newClient(address string) *client {
	redial := backoff.Config{BaseDelay: retryPause, MaxDelay: retryPause, Multiplier: 1}
	conn, err := grpc.NewClient("passthrough:///"+address,
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(r.router.dial),
		grpc.WithDefaultCallOptions(grpc.WaitForReady(true)),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: redial, MinConnectTimeout: callTimeout}))
	must(r.t, err)
	r.t.Cleanup(func() { _ = conn.Close() })
	c := &client{conn: conn}
	c.lastRead.Store(&time.Time{})
	return c
}

// readSince reports whether the member has answered a linearizable read that began after a moment.
func (c *client) readSince(moment time.Time) bool { return c.lastRead.Load().After(moment) }

func (c *client) serves() bool { return c.readSince(time.Now().Add(-callTimeout)) }

// hasServedBeside reports whether the member has ever answered for the cluster that another last answered for.
func (c *client) hasServedBeside(other *client) bool {
	_, found := c.clusters.Load(other.cluster.Load())
	return found
}

// startClients gives each member a reader and a writer, which run until the test ends.
func (r *round) startClients() {
	for _, m := range r.members {
		reader := pb.NewKVClient(r.calls.Conn("reader", m.name, m.client.conn))
		writer := pb.NewKVClient(r.calls.Conn("writer", m.name, m.client.conn))
		r.repeat(func(ctx context.Context) error { return m.client.read(ctx, reader) })
		r.repeat(func(ctx context.Context) error { return r.write(ctx, writer) })
	}
}

func (r *round) repeat(call func(context.Context) error) {
	r.clients.Go(func() {
		for r.t.Context().Err() == nil {
			ctx, cancel := context.WithTimeout(r.t.Context(), callTimeout)
			err := call(ctx)
			cancel()
			if err != nil {
				time.Sleep(retryPause)
			} else {
				time.Sleep(callPause)
			}
		}
	})
}

func (c *client) read(ctx context.Context, kv pb.KVClient) error {
	began := time.Now()
	response, err := kv.Range(ctx, &pb.RangeRequest{Key: []byte(prefix), RangeEnd: []byte(prefixEnd)})
	if err == nil {
		c.cluster.Store(response.Header.ClusterId)
		c.clusters.Store(response.Header.ClusterId, true)
		c.lastRead.Store(&began)
	}
	return err
}

func (r *round) write(ctx context.Context, kv pb.KVClient) error {
	r.writesRunning.Add(1)
	defer r.writesRunning.Add(-1)
	if !r.writing.Load() {
		return nil
	}
	_, err := kv.Put(ctx, r.nextPut())
	return err
}

func (r *round) nextPut() *pb.PutRequest {
	n := r.puts.Add(1)
	put := &pb.PutRequest{Key: fmt.Append(nil, prefix, n), Value: fmt.Append(nil, "v", n)}
	if n%5 == 0 {
		put.Key = []byte(hotKey)
	}
	return put
}

// fill writes until a member is at a revision. The checker learns of these keys only by the reads.
func (r *round) fill(m *member, revision int64) {
	r.insist(fmt.Sprint(m.name, " reaches revision ", revision), func(ctx context.Context) error {
		for at := r.revision(m); at < revision; {
			response, err := pb.NewKVClient(m.client.conn).Put(ctx, r.nextPut())
			if err != nil {
				return err
			}
			at = response.Header.Revision
		}
		return nil
	})
}

// revision waits until a member serves, and returns its revision.
func (r *round) revision(m *member) int64 { return r.header(m).Revision }

func (r *round) header(m *member) (header *pb.ResponseHeader) {
	r.insist(m.name+" serves", func(ctx context.Context) error {
		response, err := pb.NewKVClient(m.client.conn).Range(ctx, &pb.RangeRequest{Key: []byte(hotKey)})
		header = response.GetHeader()
		return err
	})
	return header
}

// burst tries to overwrite hotKey so many times, at the first member that serves.
func (r *round) burst(count int) {
	serving := r.filter(func(m *member) bool { return m.reachable() && m.client.serves() })
	if count > 0 && len(serving) > 0 {
		r.burstAt(serving[0], count)
	}
}

func (r *round) burstAt(m *member, count int) {
	const writers = 50
	ctx, cancel := context.WithTimeout(r.t.Context(), 5*callTimeout)
	defer cancel()
	kv := pb.NewKVClient(m.client.conn)
	var group sync.WaitGroup
	for range writers {
		group.Go(func() {
			for range count / writers {
				if _, err := kv.Put(ctx, &pb.PutRequest{Key: []byte(hotKey)}); err != nil {
					return
				}
			}
		})
	}
	group.Wait()
	r.note("a burst of writes at %s ends", m.name)
}

// compact tries to compact the whole history of each member that serves.
func (r *round) compact() {
	ctx, cancel := context.WithTimeout(r.t.Context(), callTimeout)
	defer cancel()
	for _, m := range r.filter(func(m *member) bool { return m.reachable() && m.client.serves() }) {
		kv := pb.NewKVClient(m.client.conn)
		response, err := kv.Range(ctx, &pb.RangeRequest{Key: []byte(hotKey)})
		if err != nil {
			continue
		}
		if _, err := kv.Compact(ctx, &pb.CompactionRequest{Revision: response.Header.Revision}); err == nil {
			r.note("%s compacts at revision %d", m.name, response.Header.Revision)
		}
	}
}
