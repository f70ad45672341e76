package lockqueue

import (
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/proto"
)

// Action says what a Step asks for.
type Action string

// The actions. Only Grant, Write, Read, Watch and FindLease may be cut short because the caller has left.
const (
	// Grant grants a lease for a caller that has brought none.
	Grant Action = "grant"
	// Write proposes Txn. If the caller leaves, it is dropped while it is still on this member, and awaited otherwise.
	Write Action = "write"
	// Read runs Txn as a linearizable read.
	Read Action = "read"
	// Watch waits until one of Watches has an event, or may have missed one.
	Watch Action = "watch"
	// FindLease asks whether Lease exists. If it does not, the error is storeactor.ErrLeaseNotFound.
	FindLease Action = "find lease"
	// Withdraw proposes Txn after Delay.
	Withdraw Action = "withdraw"
	// Revoke revokes Lease after Delay.
	Revoke Action = "revoke"
	// Respond gives the caller Owner or Err. It comes once. Withdraw and Revoke may follow it.
	Respond Action = "answer"
	// Done ends the call.
	Done Action = "done"
)

// Step is one effect of a Call.
type Step struct {
	Action  Action
	Txn     *pb.TxnRequest
	Watches []*pb.WatchCreateRequest
	Lease   int64
	// Delay is set only after the Respond. A member that stops meanwhile may drop the call.
	Delay time.Duration
	// Key is the one that a Withdraw may delete. Permitted says that the caller has been allowed to write it. Only then
	// may the Withdraw fall back to root.
	Key       []byte
	Permitted bool
	// Owner has the key and the header for a Lock too.
	Owner *proto.CampaignResponse
	Err   error
}

// Result is the outcome of a Step.
type Result struct {
	Txn *pb.TxnResponse
	// Lease is the one that was granted.
	Lease int64
	Err   error
	// Left is why the caller no longer waits, or nil if it does.
	Left error
}
