package guard

import (
	"context"
	"errors"
	"strings"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"troupe/gateway/internal/rpcerr"
	"troupe/raftactor"
)

// Quorum is the member's contact with the other voters. *serving.State implements it.
type Quorum interface {
	// InContact reports whether a leader is known and the quorum is not lost.
	InContact() bool
	// AwaitQuorum returns nil if a write should be proposed here.
	AwaitQuorum(context.Context) error
}

// redirectIfCutOff sends a write to another member before it is proposed, if this one has lost its quorum. The writes
// of clients that would not repeat them are proposed, and wait for the request timeout as in etcd.
func (g *Guard) redirectIfCutOff(ctx context.Context) error {
	if q := g.cfg.Quorum; q != nil && !q.InContact() && repeatsWrites(ctx) {
		return q.AwaitQuorum(ctx)
	}
	return nil
}

// redirectIfUnchecked sends a write to another member if the check of its token timed out: this one has not applied the
// login. A timeout would say that the write may have been applied, and clientv3 would not repeat it.
func redirectIfUnchecked(ctx context.Context, err error) error {
	if errors.Is(err, raftactor.ErrTimeout) && repeatsWrites(ctx) {
		return rpcerr.ErrTryElsewhere
	}
	return err
}

// repeatsWrites reports whether the caller is clientv3, which names its API version in every call. It does not repeat
// the calls of the Lock and Election services, which may also have written already.
func repeatsWrites(ctx context.Context) bool {
	method, _ := grpc.Method(ctx)
	return strings.HasPrefix(method, "/etcdserverpb.") &&
		len(metadata.ValueFromIncomingContext(ctx, rpctypes.MetadataClientAPIVersionKey)) > 0
}
