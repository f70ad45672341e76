package leasecmd

import (
	"context"
	"errors"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/actors"
	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/kv"
)

const (
	// RetryDelay is the pause before a request that failed for a transient reason is repeated.
	RetryDelay = 100 * time.Millisecond
	// firstTimeout is how long the first attempt at a renewal waits for a response, before the next endpoint is tried.
	// Renew shortens it to a third of the time until the caller's deadline, if that is less. The timeout doubles each time
	// that it expires, so that a renewal can still succeed on a cluster that is merely slow.
	firstTimeout = time.Second
)

// Renewer renews one lease over one stream, which stays open until an attempt fails or the client is closed.
//
// clientv3's own methods do not fit. KeepAlive does not report when a renewal was sent, and KeepAliveOnce logs in again
// for each renewal.
type Renewer struct {
	Client *clientv3.Client
	ID     clientv3.LeaseID

	stream    pb.Lease_LeaseKeepAliveClient // nil before the first attempt, and after a failed attempt
	endStream context.CancelFunc
}

// Transient reports whether a request may succeed if it is repeated.
func Transient(err error) bool {
	return kv.Resumable(err) || cli.RefusedByLearner(err)
}

func staleToken(err error) bool {
	return errors.Is(err, rpctypes.ErrGRPCInvalidAuthToken) || errors.Is(err, rpctypes.ErrGRPCAuthOldRevision)
}

// Renew renews the lease. It retries until it succeeds, the cluster rejects the renewal, or ctx ends. sent is when the
// successful request was sent, so the lease will not expire before sent plus its TTL.
func (r *Renewer) Renew(ctx context.Context) (_ *clientv3.LeaseKeepAliveResponse, sent time.Time, _ error) {
	timeout := firstTimeout
	if deadline, ok := ctx.Deadline(); ok { // a short TTL must still leave time for a second attempt
		timeout = min(timeout, time.Until(deadline)/3)
	}
	for {
		reused := r.stream != nil // an error on an old stream is always retried on a new stream
		sent = time.Now()
		response, err := r.attempt(ctx, timeout)
		switch {
		case err == nil && response.TTL <= 0:
			return nil, sent, rpctypes.ErrLeaseNotFound
		case err == nil:
			return &clientv3.LeaseKeepAliveResponse{ResponseHeader: response.Header, ID: r.ID, TTL: response.TTL}, sent, nil
		case errors.Is(err, context.DeadlineExceeded):
			timeout *= 2
		case r.Client.Username != "" && staleToken(err): // the next stream logs in again
		case !reused && !Transient(err):
			return nil, sent, rpctypes.Error(err)
		}
		if actors.Pause(ctx, RetryDelay) != nil {
			return nil, sent, ctx.Err()
		}
	}
}

// attempt sends one renewal, and waits up to timeout for the response. After a failure it closes the stream, so that a
// late response is never mistaken for the response to a later request.
func (r *Renewer) attempt(ctx context.Context, timeout time.Duration) (*pb.LeaseKeepAliveResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	lifetime := clientv3.WithRequireLeader(r.Client.Ctx())
	if r.stream == nil {
		lifetime, r.endStream = context.WithCancel(lifetime)
	}
	detach := context.AfterFunc(ctx, r.endStream)
	response, err := r.exchange(lifetime)
	if !detach() {
		err = ctx.Err()
	}
	if err != nil {
		r.endStream()
		r.stream = nil
	}
	return response, err
}

func (r *Renewer) exchange(lifetime context.Context) (*pb.LeaseKeepAliveResponse, error) {
	if r.stream == nil {
		stream, err := pb.NewLeaseClient(r.Client.ActiveConnection()).LeaseKeepAlive(lifetime)
		if err != nil {
			return nil, err
		}
		r.stream = stream
	}
	_ = r.stream.Send(&pb.LeaseKeepAliveRequest{ID: int64(r.ID)}) // if this fails, Recv returns the cause
	return r.stream.Recv()
}
