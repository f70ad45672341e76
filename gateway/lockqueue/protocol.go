package lockqueue

import (
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/proto"
)

// Action is the kind of operation that a Step requests.
type Action string

// The actions. Only Grant, Write, Read, Watch and FindLease may be cut short because the caller has left.
const (
	// Grant grants a lease for a caller that has not supplied one.
	Grant Action = "grant"
	// Write proposes Txn. If the caller leaves before the proposal has left this member, the proposal is dropped. If the
	// caller leaves later, the step still waits for the outcome.
	Write Action = "write"
	// Read runs Txn as a linearizable read.
	Read Action = "read"
	// Watch waits until one of Watches delivers an event, or may have missed an event.
	Watch Action = "watch"
	// FindLease checks whether Lease exists. If it does not, the result's error is storeactor.ErrLeaseNotFound.
	FindLease Action = "find lease"
	// Withdraw waits for Delay, and then proposes Txn, which removes the call's key from the queue.
	Withdraw Action = "withdraw"
	// Revoke revokes Lease after Delay.
	Revoke Action = "revoke"
	// Respond sends Owner or Err to the caller. It occurs once in each call. Withdraw and Revoke steps may follow it.
	Respond Action = "answer"
	// Done ends the call.
	Done Action = "done"
)

// Step is an operation that a Call needs to have executed.
type Step struct {
	Action  Action
	Txn     *pb.TxnRequest
	Watches []*pb.WatchCreateRequest
	Lease   int64
	// Delay is the time to wait before the step. Only steps after the Respond step have a delay. A member that stops
	// during the delay may drop the call.
	Delay time.Duration
	// Key is the key that a Withdraw step may delete. Permitted is set if the caller has been allowed to write that key.
	// Only then may the Withdraw step be retried as root after a denial.
	Key       []byte
	Permitted bool
	// Owner is the successful response. A Lock call uses this type too, for its key and header.
	Owner *proto.CampaignResponse
	Err   error
}

// Result is the outcome of a Step.
type Result struct {
	Txn *pb.TxnResponse
	// Lease is the lease that a Grant step has granted.
	Lease int64
	Err   error
	// Left is the reason why the caller has stopped waiting, or nil if the caller is still waiting.
	Left error
}
