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
	// firstTimeout is the wait for a member's answer before the next endpoint is tried. It doubles with each
	// timeout, so that a cluster that is merely slow still gets to answer.
	firstTimeout = time.Second
)

// Renewer renews one lease over one stream, which ends with the client. clientv3's KeepAlive does not say when a
// renewal was sent, and its KeepAliveOnce logs in each time.
type Renewer struct {
	Client *clientv3.Client
	ID     clientv3.LeaseID

	stream    pb.Lease_LeaseKeepAliveClient // nil before the first attempt, and after one that failed
	endStream context.CancelFunc
}

// Transient reports whether a request may succeed if it is repeated.
func Transient(err error) bool {
	return kv.Resumable(err) || cli.RefusedByLearner(err)
}

func staleToken(err error) bool {
	return errors.Is(err, rpctypes.ErrGRPCInvalidAuthToken) || errors.Is(err, rpctypes.ErrGRPCAuthOldRevision)
}

// Renew tries until it succeeds, is refused, or ctx ends. The lease then lives for at least its TTL from sent.
func (r *Renewer) Renew(ctx context.Context) (_ *clientv3.LeaseKeepAliveResponse, sent time.Time, _ error) {
	timeout := firstTimeout
	if deadline, ok := ctx.Deadline(); ok { // a short TTL must still leave time for a second attempt
		timeout = min(timeout, time.Until(deadline)/3)
	}
	for {
		reused := r.stream != nil // what has ended an old stream need not stop a new one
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

// attempt drops the stream after a failure, so that a late answer is never taken for that of a later request.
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
	_ = r.stream.Send(&pb.LeaseKeepAliveRequest{ID: int64(r.ID)}) // Recv returns the cause of a failure
	return r.stream.Recv()
}
