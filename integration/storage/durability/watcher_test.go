//go:build slow

package durability

import (
	"context"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"troupe/integration/harness"
	"troupe/integration/internal/history"
)

// watcher follows every key over all rounds: its stream breaks with each kill and resumes after the last revision it
// has. What it is shown goes into the history.
type watcher struct {
	server *harness.Server
	calls  *history.Recorder
	last   int64 // last revision whose events have arrived
	gaps   int   // times that a compaction has overtaken it
}

func newWatcher(s *harness.Server, calls *history.Recorder) *watcher {
	return &watcher{server: s, calls: calls, last: 1}
}

// follow watches until the stream ends or until the revision has arrived (0: until the stream ends).
func (w *watcher) follow(ctx context.Context, until int64) {
	conn, err := w.server.Dial()
	if err != nil {
		return
	}
	defer conn.Close()
	for w.followOnce(ctx, w.calls.Conn("watcher", "", conn), until) {
	}
}

// followOnce runs one watch and reports whether it was cancelled by a compaction: then the next one starts there.
func (w *watcher) followOnce(ctx context.Context, conn grpc.ClientConnInterface, until int64) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := pb.NewWatchClient(conn).Watch(ctx)
	if err != nil {
		return false
	}
	create := &pb.WatchCreateRequest{Key: []byte{0}, RangeEnd: []byte{0}, StartRevision: w.last + 1}
	err = stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}})
	for err == nil && (until == 0 || w.last < until) {
		var r *pb.WatchResponse
		if r, err = stream.Recv(); err != nil {
			return false
		}
		if r.Canceled {
			overtaken := r.CompactRevision-1 > w.last
			if overtaken {
				w.last = r.CompactRevision - 1
				w.gaps++
			}
			return overtaken
		}
		for _, e := range r.Events {
			w.last = e.Kv.ModRevision
		}
	}
	return false
}
