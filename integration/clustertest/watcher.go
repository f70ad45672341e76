package clustertest

import (
	"context"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// responsesPerProgress is how often a watcher asks for a progress notification.
const responsesPerProgress = 8

// watch keeps a watch open on one member, resuming after the last revision it received.
func (w *Workload) watch(ctx context.Context, c *client) {
	for ctx.Err() == nil {
		w.watchOnce(ctx, c)
		time.Sleep(retryPause)
	}
}

// watchOnce records one stream until it breaks or the member cancels the watch.
func (w *Workload) watchOnce(ctx context.Context, c *client) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	w.mu.Lock()
	c.closeStream = cancel
	create := &pb.WatchCreateRequest{Key: []byte(WorkloadPrefix), RangeEnd: []byte(keysEnd), StartRevision: c.through + 1}
	w.mu.Unlock()
	ctx, err := w.cluster.AsRoot(ctx, c.api)
	if err != nil {
		return
	}
	stream, err := c.api.Watch(ctx)
	if err != nil {
		return
	}
	if stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}) != nil {
		return
	}
	for n := 1; ; n++ {
		r, err := stream.Recv()
		if err != nil {
			return
		}
		w.advance(c, r)
		if r.Canceled {
			return
		}
		if n%responsesPerProgress == 0 {
			// Recv reports a broken stream.
			_ = stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_ProgressRequest{}})
		}
	}
}

func (w *Workload) reconnectWatch(c *client) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if c.closeStream != nil {
		c.closeStream()
	}
}

// advance notes where the client's next watch continues.
func (w *Workload) advance(c *client, r *pb.WatchResponse) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, e := range r.Events {
		c.through = max(c.through, e.Kv.ModRevision)
		w.watched = max(w.watched, e.Kv.ModRevision)
	}
	c.through = max(c.through, r.CompactRevision)
}

func (c *client) watchedThrough(revision int64) error {
	if c.through < revision {
		return fmt.Errorf("the watch is at revision %d, want %d", c.through, revision)
	}
	return nil
}
