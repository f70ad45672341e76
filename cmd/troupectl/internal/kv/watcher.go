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
	// progressInterval is how often a watcher sends a progress request, to learn the current revision. Without that, the
	// watch of a quiet key would resume from its last event, which may have been compacted long ago.
	progressInterval = time.Second
	// endInterval replaces progressInterval for a watcher that ends at a given revision. Such a watcher relies on the
	// progress response to see that it is done, because a member sends that response only after all earlier events.
	endInterval = 200 * time.Millisecond
	// etcd's grpc-proxy never responds to a progress request, and logs an error for each. So a watcher changes its
	// behavior after silentIntervals without a response. An endless watcher then sends a request only once in
	// sparseIntervals. A watcher that ends at a given revision tells the user what it is waiting for.
	silentIntervals = 25
	sparseIntervals = 60
)

var errStaleToken = errors.New("the login has expired")

type compactedError struct{ wanted, oldest int64 }

func (e compactedError) Error() string {
	return fmt.Sprintf("revision %d has been compacted; the oldest available is %d", e.wanted, e.oldest)
}

func (compactedError) Unwrap() error { return rpctypes.ErrCompacted }

// watcher runs one watch, and resumes it on another member after a failure. It uses the gRPC stream directly, because
// clientv3's watcher drops the reason for a cancellation, and buffers events without limit while the output is blocked.
type watcher struct {
	env     *cli.Env
	client  *clientv3.Client
	request *pb.WatchCreateRequest // request.StartRevision is the first revision not yet delivered
	deliver func(*pb.WatchResponse) error
	// through is the revision after which the watch ends, or 0 for an endless watch. A watch that ends also gives up once
	// an outage has lasted for --command-timeout.
	through int64
	// verbose makes the watcher also deliver the response to the watch's creation, and every progress response.
	verbose bool

	established, interrupted bool
	// progressWanted makes the watcher deliver the next reply to requestProgress.
	progressWanted atomic.Bool
	// unanswered counts the intervals since the last progress response.
	unanswered atomic.Int64
}

// run watches until ctx ends, the watch has passed its last revision w.through, or an error occurs that a new stream
// would not fix. Once an endless watch has been established, run keeps reconnecting through an outage of any length. In
// all other cases it gives up after --command-timeout without a working stream.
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
		case strings.Contains(err.Error(), "lost its permission"): // retry; the next stream logs in or is denied
		case w.established && !w.interrupted:
			w.interrupted = true
			fmt.Fprintln(w.env.Err, "watch: the member stopped or lost its quorum; reconnecting")
		}
		time.Sleep(resumeDelay)
	}
}

// Follow watches on a single stream, and returns when that stream fails. It calls deliver when the watch is created,
// for each batch of events, and for each progress response. next is the revision at which a new stream would have to
// start.
func Follow(ctx context.Context, e *cli.Env, client *clientv3.Client, request *pb.WatchCreateRequest,
	deliver func(events []*clientv3.Event, next int64) error,
) error {
	w := &watcher{env: e, client: client, request: request, verbose: true}
	w.deliver = func(r *pb.WatchResponse) error { return deliver(r.Events, request.StartRevision) }
	return w.follow(ctx)
}

// Resumable reports whether a stream that has failed with err may work if it is opened again.
func Resumable(err error) bool {
	code := status.Code(err)
	return cli.Unavailable(err) || code == codes.Canceled || code == codes.Internal ||
		errors.Is(err, io.EOF) || errors.Is(err, errStaleToken) ||
		errors.Is(err, rpctypes.ErrGRPCNotSupportedForLearner) ||
		errors.Is(rpctypes.Error(err), rpctypes.ErrTooManyRequests)
}

// follow opens one stream, and handles its responses until the stream fails or the watch has passed w.through. clientv3
// logs in again for each new stream.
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
	_ = stream.Send(&pb.WatchRequest{RequestUnion: create}) // if this fails, Recv returns the cause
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

// countInterval counts one more interval without a progress response, and reports whether to send a progress request in
// this interval.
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
	case len(r.Events) > 0: // a revision is never split between responses
		*next = r.Events[len(r.Events)-1].Kv.GetModRevision() + 1
	default:
		w.unanswered.Store(0)
		*next = max(*next, r.Header.GetRevision()+1) // never go back, if this member lags behind the previous one
		if r.WatchId == clientv3.InvalidWatchID && !w.verbose && !w.progressWanted.Swap(false) {
			return nil // the reply to requestProgress is not shown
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
