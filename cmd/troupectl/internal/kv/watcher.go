package kv

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"troupe/actors"
	"troupe/cmd/troupectl/internal/cli"
)

const (
	resumeDelay = 250 * time.Millisecond
	// progressInterval is how often a watch asks for its revision. Otherwise the watch of a quiet key would resume
	// from its last event, which may have been compacted long ago.
	progressInterval = time.Second
	// endInterval takes its place in a watch that ends. A member answers only once it has sent all earlier events.
	endInterval = 200 * time.Millisecond
	// etcd's grpc-proxy answers no such request, and logs an error for each. So after silentIntervals without an answer,
	// a watch that does not end asks only once in sparseIntervals, and one that ends says what it is waiting for.
	silentIntervals = 25
	sparseIntervals = 60
)

var errStaleToken = errors.New("the login has expired")

type compactedError struct{ wanted, oldest int64 }

func (e compactedError) Error() string {
	return fmt.Sprintf("revision %d has been compacted; the oldest available is %d", e.wanted, e.oldest)
}

func (compactedError) Unwrap() error { return rpctypes.ErrCompacted }

// watcher keeps one watch going across members. It uses the gRPC stream directly, because clientv3's watcher drops the
// reason for a cancellation, and buffers without bound while the output is blocked.
type watcher struct {
	env     *cli.Env
	client  *clientv3.Client
	request *pb.WatchCreateRequest // its StartRevision is the first revision not yet delivered
	deliver func(*pb.WatchResponse) error
	// through, unless 0, is the revision after which the watch ends. It then gives up after --command-timeout of outage.
	through int64
	// verbose also delivers the watch's creation and every report of progress.
	verbose bool

	established, interrupted bool
	// progressWanted makes the watcher deliver the next reply to requestProgress.
	progressWanted atomic.Bool
	// unanswered counts the intervals since the last report of progress.
	unanswered atomic.Int64
}

// run watches until ctx ends or the watch cannot continue. Once established, it outlasts an outage of any length.
func (w *watcher) run(ctx context.Context) error {
	starting, cancel := w.env.Timeout(ctx)
	defer func() { cancel() }()
	for {
		err := w.follow(ctx)
		if w.through != 0 && w.established {
			cancel()
			starting, cancel = w.env.Timeout(ctx)
			w.established = false
		}
		switch {
		case ctx.Err() != nil || err == nil:
			return nil
		case !Resumable(err):
			return err
		case !w.established && starting.Err() != nil:
			return w.env.Explain(ctx, "cannot start the watch")
		case strings.Contains(err.Error(), "lost its permission"): // the next stream logs in, or reports the denial
		case w.established && !w.interrupted:
			w.interrupted = true
			fmt.Fprintln(w.env.Err, "watch: the member stopped or lost its quorum; reconnecting")
		}
		time.Sleep(resumeDelay)
	}
}

// Follow watches on one stream until that fails. It calls deliver when the watch is created, with each batch of events,
// and when the member reports progress. next is the revision at which another stream would go on.
func Follow(ctx context.Context, e *cli.Env, client *clientv3.Client, request *pb.WatchCreateRequest,
	deliver func(events []*clientv3.Event, next int64) error,
) error {
	w := &watcher{env: e, client: client, request: request, verbose: true}
	w.deliver = func(r *pb.WatchResponse) error { return deliver(r.Events, request.StartRevision) }
	return w.follow(ctx)
}

// Resumable reports whether a stream that has failed is worth opening again.
func Resumable(err error) bool {
	code := status.Code(err)
	return cli.Unavailable(err) || code == codes.Canceled || code == codes.Internal ||
		errors.Is(err, io.EOF) || errors.Is(err, errStaleToken) ||
		errors.Is(err, rpctypes.ErrGRPCNotSupportedForLearner) ||
		errors.Is(rpctypes.Error(err), rpctypes.ErrTooManyRequests)
}

// follow reads one stream until it fails. clientv3 logs in again for each stream.
func (w *watcher) follow(ctx context.Context) error {
	// Without WithRequireLeader, a partitioned member would keep the stream open and send nothing.
	ctx, cancel := context.WithCancel(clientv3.WithRequireLeader(ctx))
	defer cancel()
	stream, err := pb.NewWatchClient(w.client.ActiveConnection()).Watch(ctx,
		grpc.MaxCallRecvMsgSize(w.env.ResponseBytesMax()))
	if err != nil {
		return err
	}
	create := &pb.WatchRequest_CreateRequest{CreateRequest: w.request}
	_ = stream.Send(&pb.WatchRequest{RequestUnion: create}) // Recv returns the cause of a failure
	interval := progressInterval
	if w.through != 0 {
		interval = endInterval
	}
	w.unanswered.Store(0)
	go w.requestProgress(ctx, stream, interval)
	for w.through == 0 || w.request.StartRevision <= w.through {
		response, err := stream.Recv()
		if err != nil {
			return err
		}
		if err := w.handle(response); err != nil {
			return err
		}
	}
	return nil
}

func (w *watcher) requestProgress(ctx context.Context, stream pb.Watch_WatchClient, interval time.Duration) {
	progress := &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}}
	for actors.Pause(ctx, interval) == nil {
		if w.countInterval() && stream.Send(&pb.WatchRequest{RequestUnion: progress}) != nil {
			return
		}
	}
}

// countInterval reports whether to request the progress in this interval.
func (w *watcher) countInterval() bool {
	n := w.unanswered.Add(1)
	if w.through != 0 && n == silentIntervals {
		fmt.Fprintln(w.env.Err, "Still reading the history. Behind etcd's grpc-proxy this may never end; "+
			"name the members in --endpoints instead.")
	}
	return w.through != 0 || n <= silentIntervals || n%sparseIntervals == 0
}

func (w *watcher) handle(r *pb.WatchResponse) error {
	next := &w.request.StartRevision
	switch {
	case r.CompactRevision != 0:
		return compactedError{*next, r.CompactRevision}
	case r.Canceled:
		return w.cancellation(r.CancelReason)
	case r.Created:
		if *next == 0 {
			*next = r.Header.GetRevision() + 1
		}
		if w.interrupted {
			fmt.Fprintf(w.env.Err, "watch: resumed at revision %d\n", *next)
		}
		w.established, w.interrupted = true, false
		if !w.verbose {
			return nil
		}
	case len(r.Events) > 0: // a response holds whole revisions
		*next = r.Events[len(r.Events)-1].Kv.GetModRevision() + 1
	default:
		w.unanswered.Store(0)
		*next = max(*next, r.Header.GetRevision()+1) // this member may lag behind the previous one
		if r.WatchId == clientv3.InvalidWatchID && !w.verbose && !w.progressWanted.Swap(false) {
			return nil // the reply to requestProgress
		}
	}
	return w.deliver(r)
}

func (w *watcher) cancellation(reason string) error {
	if _, description, wrapped := strings.Cut(reason, " desc = "); wrapped {
		reason = description
	}
	stale := reason == rpctypes.ErrInvalidAuthToken.Error() || reason == rpctypes.ErrAuthOldRevision.Error()
	switch {
	case stale && w.client.Username != "":
		return errStaleToken
	case w.established:
		return fmt.Errorf("the watch was canceled (continue with --rev=%d): %s", w.request.StartRevision, reason)
	}
	return fmt.Errorf("the watch was refused: %s", reason)
}
