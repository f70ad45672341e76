package history

import (
	"cmp"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/proto"
)

// operation is a call that reads or writes keys, in the form of a transaction.
type operation struct {
	*call
	txn *pb.TxnRequest
	// reply is nil if the call failed, or if its response does not say what it did, as with Unlock and Resign.
	reply *pb.TxnResponse
	// applied is the revision that the operation made, or 0 if none is known.
	applied int64
}

// step is a read, a put or a deletion within a transaction. Its answer may be nil.
type step struct {
	*pb.RequestOp
	reply *pb.ResponseOp
}

// operationOf returns nil for a call that is not one transaction.
func operationOf(c *call) *operation {
	op := &operation{call: c}
	var reply *pb.ResponseOp
	switch request := c.request.(type) {
	case *pb.TxnRequest:
		op.txn = request
		op.reply, _ = c.response.(*pb.TxnResponse)
	case *pb.RangeRequest:
		op.txn = txnOf(&pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: request}})
	case *pb.PutRequest:
		op.txn = txnOf(putOp(request))
	case *pb.DeleteRangeRequest:
		op.txn = txnOf(deleteOp(request))
	case *proto.UnlockRequest:
		op.txn = txnOf(deleteOp(&pb.DeleteRangeRequest{Key: request.Key}))
	case *proto.ResignRequest:
		op.txn = txnOf(deleteOp(&pb.DeleteRangeRequest{Key: request.Leader.GetKey()}), isCandidate(request.Leader))
	case *proto.ProclaimRequest:
		put := &pb.PutRequest{Key: request.Leader.GetKey(), Value: request.Value, Lease: request.Leader.GetLease()}
		op.txn = txnOf(putOp(put), isCandidate(request.Leader))
	default:
		return nil
	}
	switch response := c.response.(type) {
	case *pb.RangeResponse:
		reply = &pb.ResponseOp{Response: &pb.ResponseOp_ResponseRange{ResponseRange: response}}
	case *pb.PutResponse:
		reply = &pb.ResponseOp{Response: &pb.ResponseOp_ResponsePut{ResponsePut: response}}
	case *pb.DeleteRangeResponse:
		reply = &pb.ResponseOp{Response: &pb.ResponseOp_ResponseDeleteRange{ResponseDeleteRange: response}}
	case *proto.ProclaimResponse:
		reply = &pb.ResponseOp{}
	}
	if reply != nil {
		op.reply = &pb.TxnResponse{Succeeded: true, Responses: []*pb.ResponseOp{reply}}
	}
	return op
}

func txnOf(op *pb.RequestOp, conditions ...*pb.Compare) *pb.TxnRequest {
	return &pb.TxnRequest{Compare: conditions, Success: []*pb.RequestOp{op}}
}

func putOp(r *pb.PutRequest) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: r}}
}

func deleteOp(r *pb.DeleteRangeRequest) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: r}}
}

func isCandidate(leader *proto.LeaderKey) *pb.Compare {
	return &pb.Compare{Key: leader.GetKey(), Target: pb.Compare_CREATE,
		TargetUnion: &pb.Compare_CreateRevision{CreateRevision: leader.GetRev()}}
}

// branch returns the operations that a transaction runs if its comparisons hold, or if they do not.
func branch(txn *pb.TxnRequest, succeeded bool) []step {
	ops := txn.Failure
	if succeeded {
		ops = txn.Success
	}
	steps := make([]step, len(ops))
	for i, op := range ops {
		steps[i].RequestOp = op
	}
	return steps
}

// stepsTaken returns the steps that an answer reports, and calls visit for the transaction and each nested one.
func stepsTaken(txn *pb.TxnRequest, response *pb.TxnResponse, visit func(*pb.TxnRequest, *pb.TxnResponse)) []step {
	visit(txn, response)
	var steps []step
	for i, s := range branch(txn, response.GetSucceeded()) {
		if i < len(response.GetResponses()) {
			s.reply = response.Responses[i]
		}
		if nested := s.GetRequestTxn(); nested != nil {
			steps = append(steps, stepsTaken(nested, s.reply.GetResponseTxn(), visit)...)
		} else {
			steps = append(steps, s)
		}
	}
	return steps
}

// steps returns those that the operation's answer reports.
func (op *operation) steps() []step {
	if op.reply == nil {
		return nil
	}
	return stepsTaken(op.txn, op.reply, func(*pb.TxnRequest, *pb.TxnResponse) {})
}

// wrote reports whether the answer says that the operation made a revision.
func (op *operation) wrote() bool {
	return slices.ContainsFunc(op.steps(), func(s step) bool {
		return s.GetRequestPut() != nil || s.reply.GetResponseDeleteRange().GetDeleted() > 0
	})
}

// possibleSteps returns each way through a transaction for which may allows the branches.
func possibleSteps(txn *pb.TxnRequest, may func(txn *pb.TxnRequest, succeed bool) bool) (ways [][]step) {
	for _, succeed := range []bool{true, false} {
		if !may(txn, succeed) {
			continue
		}
		heads := [][]step{nil}
		for _, s := range branch(txn, succeed) {
			tails := [][]step{{s}}
			if nested := s.GetRequestTxn(); nested != nil {
				tails = possibleSteps(nested, may)
			}
			var longer [][]step
			for _, head := range heads {
				for _, tail := range tails {
					longer = append(longer, slices.Concat(head, tail))
				}
			}
			heads = longer
		}
		ways = append(ways, heads...)
	}
	return ways
}

// holds evaluates a comparison on one key. An absent key is nil.
func holds(compare *pb.Compare, key *change) bool {
	if key == nil && compare.Target == pb.Compare_VALUE {
		return false
	}
	key = cmp.Or(key, &change{})
	var order int
	switch compare.Target {
	case pb.Compare_VERSION:
		order = cmp.Compare(key.version, compare.GetVersion())
	case pb.Compare_CREATE:
		order = cmp.Compare(key.create, compare.GetCreateRevision())
	case pb.Compare_MOD:
		order = cmp.Compare(key.revision, compare.GetModRevision())
	case pb.Compare_VALUE:
		order = cmp.Compare(key.value, string(compare.GetValue()))
	case pb.Compare_LEASE:
		order = cmp.Compare(key.lease, compare.GetLease())
	}
	switch compare.Result {
	case pb.Compare_GREATER:
		return order > 0
	case pb.Compare_LESS:
		return order < 0
	case pb.Compare_NOT_EQUAL:
		return order != 0
	default:
		return order == 0
	}
}

// mayBranch reports whether a transaction's comparisons could have had a result on the state at a revision.
func (c *checker) mayBranch(txn *pb.TxnRequest, succeed bool, revision int64) bool {
	uncertain := false
	for _, compare := range txn.Compare {
		keys := spanOf(compare.Key, compare.RangeEnd)
		live := c.log.list(keys, revision)
		if !c.exact(keys, revision) || slices.ContainsFunc(live, (*change).partial) {
			uncertain = true
			continue
		}
		if len(live) == 0 {
			live = []*change{nil}
		}
		if slices.ContainsFunc(live, func(key *change) bool { return !holds(compare, key) }) {
			return !succeed
		}
	}
	return succeed || uncertain
}

// effects returns the changes that an operation's steps make as a revision.
func (c *checker) effects(op *operation, steps []step, revision int64) (changes []*change) {
	written := map[string]bool{}
	add := func(effect change) {
		if c.scope.has(effect.key) && !written[effect.key] {
			written[effect.key] = true
			effect.revision = revision
			effect.source = op.call
			changes = append(changes, &effect)
		}
	}
	for _, s := range steps {
		if put := s.GetRequestPut(); put != nil {
			known := !put.IgnoreValue && !put.IgnoreLease
			add(change{key: string(put.Key), value: string(put.Value), lease: put.Lease, hasValue: known})
		}
		deletion, response := s.GetRequestDeleteRange(), s.reply.GetResponseDeleteRange()
		switch {
		case deletion == nil, response != nil && response.Deleted == 0:
		case response != nil && len(deletion.RangeEnd) == 0:
			add(change{key: string(deletion.Key), deleted: true})
		default:
			for _, live := range c.log.list(spanOf(deletion.Key, deletion.RangeEnd), revision-1) {
				add(change{key: live.key, deleted: true})
			}
		}
	}
	return changes
}
