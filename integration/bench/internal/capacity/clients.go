package capacity

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"troupe/integration/bench/internal/rpc"
)

const (
	// startsAtOnce clients are starting at a time. In a trial that persists, one that takes longer than startTimeout
	// lets the next begin, so a member that keeps clients waiting is still offered 640 a second. A search must not do
	// that: on a slow machine it would measure the processors.
	startsAtOnce = 32
	startTimeout = 50 * time.Millisecond
	// watchedKey is the key that the clients of every load watch.
	watchedKey = "/watched"
)

// group is clients that stay connected.
type group[C client] struct {
	mu      sync.Mutex
	clients []C
}

// client is a member of a group.
type client interface {
	// receive waits for one event of each revision from first to last.
	receive(first, last int64) error
	// close ends the client's calls.
	close()
}

// grow starts clients until the group has size of them, and tries each once. The context that start gets lasts for as
// long as its client; cancel ends it.
func (g *group[C]) grow(
	ctx context.Context, t *trial, size int, start func(ctx context.Context, cancel func(), i int) (C, error),
) {
	slots := make(chan struct{}, startsAtOnce)
	var starts sync.WaitGroup
	for i := len(g.clients); i < size && ctx.Err() == nil; i++ {
		slots <- struct{}{}
		t.offered.Add(1)
		release := sync.OnceFunc(func() { <-slots })
		if t.persists {
			time.AfterFunc(startTimeout, release)
		}
		starts.Go(func() {
			defer release()
			life, cancel := context.WithCancel(ctx)
			var c C
			err := within(rpc.CallLimit, cancel, func() (err error) {
				c, err = start(life, cancel, i)
				return err
			})
			if !t.check("start a client", err) {
				cancel()
				return
			}
			g.mu.Lock()
			defer g.mu.Unlock()
			g.clients = append(g.clients, c)
		})
	}
	starts.Wait()
}

// each runs work for all clients at once. Those that fail or exceed the limit leave the group.
func (g *group[C]) each(t *trial, what string, limit time.Duration, work func(C) error) {
	var all sync.WaitGroup
	clients := g.clients
	g.clients = nil
	for _, c := range clients {
		all.Go(func() {
			if !t.check(what, within(limit, c.close, func() error { return work(c) })) {
				c.close()
				return
			}
			g.mu.Lock()
			defer g.mu.Unlock()
			g.clients = append(g.clients, c)
		})
	}
	all.Wait()
}

// receive makes every client read the events of some changes.
func (g *group[C]) receive(t *trial, what string, limit time.Duration, changed revisions) {
	if changed.last == 0 {
		return
	}
	g.each(t, what, limit, func(c C) error { return c.receive(changed.first, changed.last) })
}

// revisions are the first and the last of some changes of watchedKey. They are zero if no change succeeded.
type revisions struct{ first, last int64 }

func (r revisions) followedBy(later revisions) revisions {
	return revisions{cmp.Or(r.first, later.first), max(r.last, later.last)}
}

// writer changes watchedKey, from a nearby host.
type writer struct {
	t  *trial
	kv pb.KVClient
}

func newWriter(t *trial) (writer, error) {
	conn, err := link{from: nearbyAddress}.connect(t.ctx, t.server.Endpoint())
	if err != nil {
		return writer{}, err
	}
	w := writer{t, pb.NewKVClient(conn)}
	_, err = w.kv.Range(t.ctx, &pb.RangeRequest{Key: []byte(watchedKey)})
	return w, err
}

// change puts a value so many times, one after the other.
func (w writer) change(times int, value []byte) revisions {
	var changed revisions
	for range times {
		ctx, cancel := context.WithTimeout(w.t.ctx, rpc.CallLimit)
		response, err := w.kv.Put(ctx, &pb.PutRequest{Key: []byte(watchedKey), Value: value})
		cancel()
		if w.t.check("put the watched key", err) {
			changed = changed.followedBy(revisions{response.Header.Revision, response.Header.Revision})
		}
	}
	return changed
}

// watcher is a gRPC stream with one watch of watchedKey.
type watcher struct {
	stream *rpc.WatchStream
	cancel func()
	// gaps says that others write too, so that the revisions have gaps, and only the last is checked.
	gaps bool
}

func startWatcher(ctx context.Context, cancel func(), t *trial, conn *grpc.ClientConn) (*watcher, error) {
	stream, err := rpc.OpenWatchStream(ctx, conn)
	if err != nil {
		return nil, err
	}
	_ = stream.Create(watchedKey, "", 0) // Receive reports the reason of a failure
	response, err := stream.Receive()
	if err != nil {
		return nil, err
	}
	if !response.Created || response.Canceled {
		return nil, errors.New("the watch was refused")
	}
	return &watcher{stream: stream, cancel: cancel, gaps: t.persists}, nil
}

func (w *watcher) close() { w.cancel() }

func (w *watcher) receive(first, last int64) error {
	if !w.gaps {
		return rpc.ReceiveAll(w.stream.Receive, 1, first, last)
	}
	for {
		response, err := w.stream.Receive()
		if err != nil || response.Last >= last {
			return err
		}
		if response.Canceled {
			return fmt.Errorf("the watch was canceled before revision %d", last)
		}
	}
}
