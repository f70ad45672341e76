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
	// placeLeaseTTL is the time to live of the lease that a client gets for a lock or an election if it brings none;
	// etcd's. Nobody renews it.
	placeLeaseTTL = 60 * time.Second
)

// Handlers are the ordinary handlers, with all their checks.
type Handlers interface {
	Range(context.Context, *pb.RangeRequest) (*wire.Response, error)
	DeleteRange(context.Context, *pb.DeleteRangeRequest) (*wire.Response, error)
	Txn(context.Context, *pb.TxnRequest) (*wire.Response, error)
	LeaseGrant(context.Context, *pb.LeaseGrantRequest) (*wire.Response, error)
	LeaseRevoke(context.Context, *pb.LeaseRevokeRequest) (*wire.Response, error)
	// Respond makes a response from an encoded body, waiting for memory if it is large.
	Respond(ctx context.Context, revision proto.Revision, body []byte) (*wire.Response, error)
}

// Service has the methods of both services.
type Service struct {
	Handlers Handlers
	Guard    *guard.Guard
	// Lifetime ends all waits.
	Lifetime context.Context
	// EndWhenBehind ends a wait whose client is sent elsewhere, because this member would no longer see its turn come.
	EndWhenBehind func(context.Context, context.CancelCauseFunc) (stop func() bool)
	Log           zerolog.Logger

	// cleanupBytes is what the cleanups hold that have outlived their handlers.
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
