package intake

import (
	"context"
	"strings"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

// redirectIfCutOff sends a write to another member before it is proposed, if this one has lost its quorum. The writes
// of clients that would not repeat them are proposed, and wait for the request timeout as in etcd.
func (in *Intake) redirectIfCutOff(ctx context.Context) error {
	if !in.cfg.State.InContact() && RepeatsWrites(ctx) {
		return in.cfg.State.AwaitQuorum(ctx)
	}
	return nil
}

// RepeatsWrites reports whether the caller is clientv3, which names its API version in every call. It does not repeat
// the calls of the Lock and Election services, which may also have written already.
func RepeatsWrites(ctx context.Context) bool {
	method, _ := grpc.Method(ctx)
	return strings.HasPrefix(method, "/etcdserverpb.") &&
		len(metadata.ValueFromIncomingContext(ctx, rpctypes.MetadataClientAPIVersionKey)) > 0
}
