package concurrency

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	protobuf "google.golang.org/protobuf/proto"

	"troupe/gateway/internal/guard"
	"troupe/gateway/internal/wire"
	"troupe/proto"
)

const (
	// placeLeaseTTL is the TTL of the lease that is granted for a Lock or Campaign request without a lease. It is the same
	// as in etcd. Nobody renews that lease.
	placeLeaseTTL = 60 * time.Second
)

// Handlers are the gateway's regular KV and Lease handlers. Calling them applies all the checks of a client's own
// request.
type Handlers interface {
	Range(context.Context, *pb.RangeRequest) (*wire.Response, error)
	DeleteRange(context.Context, *pb.DeleteRangeRequest) (*wire.Response, error)
	Txn(context.Context, *pb.TxnRequest) (*wire.Response, error)
	LeaseGrant(context.Context, *pb.LeaseGrantRequest) (*wire.Response, error)
	LeaseRevoke(context.Context, *pb.LeaseRevokeRequest) (*wire.Response, error)
	// Respond makes a response from an encoded body, waiting for memory if it is large.
	Respond(ctx context.Context, revision proto.Revision, body []byte) (*wire.Response, error)
}

// Service implements the methods of the Lock and Election services.
type Service struct {
	Handlers Handlers
	Guard    *guard.Guard
	// Lifetime is a context that ends all waiting calls when it is canceled.
	Lifetime context.Context
	// EndWhenBehind ends a waiting call if this member falls behind the cluster and redirects the client. Such a member
	// would not notice when the waiter's turn comes.
	EndWhenBehind func(context.Context, context.CancelCauseFunc) (stop func() bool)
	Log           zerolog.Logger

	// cleanupBytes is the estimated memory of the cleanups that are still running after their handlers have returned.
	cleanupBytes atomic.Int64
}

// decoded returns a function that decodes a handler's result.
func decoded(into protobuf.Message) func(*wire.Response, error) error {
	return func(out *wire.Response, err error) error {
		if err != nil {
			return err
		}
		return out.Decode(into)
	}
}
