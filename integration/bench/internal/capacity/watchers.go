package capacity

import (
	"context"
	"time"

	"google.golang.org/grpc"

	"troupe/integration/bench/internal/rpc"
)

const (
	// The large value changes largeChanges times while its watchers are suspended, for at least suspendedTime.
	largeValueBytes, largeChanges = 1_000_000, 10
	suspendedTime                 = 8 * time.Second

	// The events of a lagging stream are three times its window, so that most of them wait in the member.
	lagValueBytes, lagChanges = 1000, 200
	lagWindowBytes            = 64 << 10
	// lagTime passes between the last change and the first read.
	lagTime              = 2 * time.Second
	streamsPerConnection = 100
)

// prepareSuspended suspends watchers that each have a connection. A healthy watcher must get each change promptly.
func prepareSuspended(t *trial) (step, error) {
	w, err := newWriter(t)
	value := rpc.RandomValue(largeValueBytes)
	return func(size int) {
		ctx, cancel := context.WithCancel(t.ctx)
		defer cancel()
		var reads suspension
		var healthy, suspended group[*watcher]
		healthy.grow(ctx, t, 1, watchOver(t, link{from: nearbyAddress}))
		suspended.grow(ctx, t, size, watchOver(t, link{suspension: &reads}))
		resume := reads.begin()
		end := time.Now().Add(suspendedTime)
		var all revisions
		for range largeChanges {
			changed := w.change(1, value)
			healthy.receive(t, "the healthy watcher", promptLimit, changed)
			all = all.followedBy(changed)
		}
		sleep(ctx, time.Until(end))
		resume()
		suspended.receive(t, "a resumed watcher", bulkLimit, all)
	}, err
}

// watchOver starts watchers that each have a connection over the link.
func watchOver(t *trial, l link) func(context.Context, func(), int) (*watcher, error) {
	return func(ctx context.Context, cancel func(), _ int) (*watcher, error) {
		conn, err := l.connect(ctx, t.server.Endpoint())
		if err != nil {
			return nil, err
		}
		return startWatcher(ctx, cancel, t, conn)
	}
}

// prepareLagging opens streams whose connections keep reading, while the streams themselves do not for a while.
func prepareLagging(t *trial) (step, error) {
	w, err := newWriter(t)
	value := rpc.RandomValue(lagValueBytes)
	var conns []*grpc.ClientConn
	var streams group[*watcher]
	return func(size int) {
		for len(conns)*streamsPerConnection < size {
			// Windows that grow would move the backlog from the member into this process.
			conn, err := link{}.connect(t.ctx, t.server.Endpoint(),
				grpc.WithStaticStreamWindowSize(lagWindowBytes), grpc.WithStaticConnWindowSize(1<<20))
			if !t.check("connect", err) {
				return
			}
			conns = append(conns, conn)
		}
		streams.grow(t.ctx, t, size, func(ctx context.Context, cancel func(), i int) (*watcher, error) {
			return startWatcher(ctx, cancel, t, conns[i/streamsPerConnection])
		})
		changed := w.change(lagChanges, value)
		sleep(t.ctx, lagTime)
		streams.receive(t, "a lagging stream", bulkLimit, changed)
	}, err
}
