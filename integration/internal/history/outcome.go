package history

import (
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/status"

	"troupe/proto"
)

// Errors are told by their text, because the Lock and Election services give them no code.
const (
	errCompacted       = "etcdserver: mvcc: required revision has been compacted"
	errFutureRevision  = "etcdserver: mvcc: required revision is a future revision"
	errLeaseNotFound   = "etcdserver: requested lease not found"
	errLeaseExists     = "etcdserver: lease already exists"
	errLockExpired     = "mutex: session is expired"
	errCampaignExpired = "election: session is expired"
	errWaiterDeleted   = "concurrency: the waiting key was deleted"
	errNotLeader       = "election: not leader"
	errNobodyElected   = "election: no leader"
)

var (
	// rejections are errors that follow from the store's state. The member has done its work.
	rejections = []string{
		errCompacted, errFutureRevision, errLeaseNotFound, errLeaseExists, errLockExpired, errCampaignExpired,
		errWaiterDeleted, errNotLeader, errNobodyElected,
	}
	// refusals are failures after which a call is known to have had no effect.
	refusals = []string{
		"etcdserver: too many requests", "etcdserver: request is too large", "etcdserver: mvcc: database space exceeded",
		"etcdserver: corrupt cluster", "etcdserver: the disk of this member is stalled", "there is no connection available",
	}
	// denials say the same of one request. They may also end a Lock or Campaign that has queued.
	denials = []string{"etcdserver: no leader", "etcdserver: permission denied", "etcdserver: invalid auth token"}
)

// failedWith reports whether the call's error has one of the texts.
func (c *call) failedWith(texts ...string) bool {
	return c.err != nil && slices.Contains(texts, status.Convert(c.err).Message())
}

// unknown reports whether the call may have taken effect without saying so, or may still take it.
func (c *call) unknown() bool {
	return c.response == nil && !c.failedWith(rejections...) && !c.failedWith(refusals...) && !c.failedWith(denials...)
}

// revision returns the revision in the response's header, or 0.
func (c *call) revision() int64 {
	switch response := c.response.(type) {
	case interface{ GetHeader() *pb.ResponseHeader }:
		return response.GetHeader().GetRevision()
	case interface{ GetHeader() *proto.ResponseHeader }:
		return response.GetHeader().GetRevision()
	}
	return 0
}

// mayWrite reports whether the call goes through the log.
func (c *call) mayWrite() bool {
	switch request := c.request.(type) {
	case *pb.RangeRequest, *proto.LeaderRequest, *pb.LeaseKeepAliveRequest, *pb.LeaseTimeToLiveRequest:
		return false
	case *pb.TxnRequest:
		return slices.ContainsFunc(slices.Concat(request.Success, request.Failure), func(op *pb.RequestOp) bool {
			return op.GetRequestRange() == nil
		})
	}
	return true
}

// linearizable reports whether the revision of the call's response was current at some moment of the call.
func (c *call) linearizable() bool {
	switch request := c.request.(type) {
	case *pb.RangeRequest:
		return !request.Serializable
	case *pb.TxnRequest:
		return slices.ContainsFunc(slices.Concat(request.Success, request.Failure), func(op *pb.RequestOp) bool {
			return !op.GetRequestRange().GetSerializable()
		})
	}
	return c.mayWrite() || c.method == "Leader"
}
