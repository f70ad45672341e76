package clustertest

import (
	"context"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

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
	w.mu.Unlock()
	ctx, err := w.cluster.AsRoot(ctx, c.api)
	if err != nil {
		return
	}
	stream, err := c.api.Watch(ctx)
	if err != nil {
		return
	}
	create := &pb.WatchCreateRequest{Key: []byte(keyPrefix), RangeEnd: []byte(keysEnd), StartRevision: c.log.through + 1}
	if stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}) != nil {
		return
	}
	for {
		r, err := stream.Recv()
		if err != nil {
			return
		}
		w.recordWatch(c, r)
		if r.Canceled {
			return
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

func (w *Workload) recordWatch(c *client, r *pb.WatchResponse) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, e := range r.Events {
		revision := e.Kv.ModRevision
		c.log.events = append(c.log.events, event{string(e.Kv.Key), version{string(e.Kv.Value), revision}})
		c.log.through, w.watched = max(c.log.through, revision), max(w.watched, revision)
		if _, ok := w.history.seen[revision]; !ok {
			w.history.seen[revision] = time.Since(w.began)
		}
	}
	switch {
	case r.CompactRevision == 0:
	case r.CompactRevision <= c.log.through || r.CompactRevision > w.compacted:
		w.watchErr = fmt.Errorf("%w: %s canceled it after revision %d as compacted at %d; the last compaction was at %d",
			errWatch, c.name, c.log.through, r.CompactRevision, w.compacted)
	default:
		w.startWatchLog(c, r.CompactRevision)
	}
}

// startWatchLog makes the client's watch continue after the revision. The caller holds mu.
func (w *Workload) startWatchLog(c *client, after int64) {
	c.log = &watchLog{member: c.name, after: after, through: after}
	w.history.watches = append(w.history.watches, c.log)
}

func (c *client) watchedThrough(revision int64) error {
	if c.log.through < revision {
		return fmt.Errorf("the watch is at revision %d, want %d", c.log.through, revision)
	}
	return nil
}
