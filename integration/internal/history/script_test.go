package history

import (
	"context"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	protobuf "google.golang.org/protobuf/proto"

	"troupe/proto"
)

// script writes a history by hand. Each step takes 10 ms, and begins after the one before has ended.
type script struct {
	history
	now   time.Duration
	watch *watch
}

func newScript() *script {
	s := &script{}
	s.CleanupTimeout = 9 * time.Second
	return s
}

func (s *script) tick() time.Duration {
	s.now += 10 * time.Millisecond
	return s.now
}

func (s *script) wait(seconds time.Duration) { s.now += seconds * time.Second }

// call adds a call with a response, or with an error: a text, or left.
func (s *script) call(method string, request protobuf.Message, result any) *call {
	c := &call{client: "c", member: "m1", method: method, request: request, begin: s.tick(), end: s.tick()}
	switch result := result.(type) {
	case string:
		c.err = status.Error(codes.Unknown, result)
	case error:
		c.err, c.left = result, true
	case protobuf.Message:
		c.response = result
	}
	s.calls = append(s.calls, c)
	return c
}

var left = context.DeadlineExceeded

const timedOut = "etcdserver: request timed out"

func at(revision int64) *pb.ResponseHeader        { return &pb.ResponseHeader{Revision: revision} }
func lockAt(revision int64) *proto.ResponseHeader { return &proto.ResponseHeader{Revision: revision} }

// or returns the response if result is a revision, and otherwise the error that it is.
func or(result any, response func(revision int64) protobuf.Message) any {
	if revision, ok := result.(int); ok {
		return response(int64(revision))
	}
	return result
}

func (s *script) put(key, value string, result any) *call { return s.putUnder(0, key, value, result) }

func (s *script) putUnder(lease int64, key, value string, result any) *call {
	return s.call("Put", &pb.PutRequest{Key: []byte(key), Value: []byte(value), Lease: lease},
		or(result, func(r int64) protobuf.Message { return &pb.PutResponse{Header: at(r)} }))
}

func (s *script) delete(key string, result any) *call {
	return s.call("DeleteRange", &pb.DeleteRangeRequest{Key: []byte(key)},
		or(result, func(r int64) protobuf.Message { return &pb.DeleteRangeResponse{Header: at(r), Deleted: 1} }))
}

// swap puts both a and b if a has the mod revision.
func (s *script) swap(expect int64, value string, succeeded bool, result any) *call {
	txn := &pb.TxnRequest{Compare: []*pb.Compare{
		{Key: []byte("a"), Target: pb.Compare_MOD, TargetUnion: &pb.Compare_ModRevision{ModRevision: expect}}}}
	response := &pb.TxnResponse{Succeeded: succeeded}
	for _, key := range []string{"a", "b"} {
		txn.Success = append(txn.Success, putOp(&pb.PutRequest{Key: []byte(key), Value: []byte(value)}))
		if succeeded {
			response.Responses = append(response.Responses, &pb.ResponseOp{})
		}
	}
	return s.call("Txn", txn, or(result, func(r int64) protobuf.Message {
		response.Header = at(r)
		return response
	}))
}

// list reads all keys.
func (s *script) list(revision int64, kvs ...*mvccpb.KeyValue) *call {
	return s.call("Range", &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}},
		&pb.RangeResponse{Header: at(revision), Kvs: kvs, Count: int64(len(kvs))})
}

func (s *script) listStale(revision int64, kvs ...*mvccpb.KeyValue) {
	s.list(revision, kvs...).request.(*pb.RangeRequest).Serializable = true
}

func (s *script) compact(revision, current int64) {
	s.call("Compact", &pb.CompactionRequest{Revision: revision}, &pb.CompactionResponse{Header: at(current)})
}

// kv is a key with its versions' revisions.
func kv(key, value string, revisions ...int64) *mvccpb.KeyValue {
	return &mvccpb.KeyValue{Key: []byte(key), Value: []byte(value), CreateRevision: revisions[0],
		ModRevision: revisions[len(revisions)-1], Version: int64(len(revisions))}
}

func leased(lease int64, kv *mvccpb.KeyValue) *mvccpb.KeyValue {
	kv.Lease = lease
	return kv
}

func gone(key string, revision int64) *mvccpb.KeyValue {
	return &mvccpb.KeyValue{Key: []byte(key), ModRevision: revision}
}

// events delivers changes to the watch of all keys.
func (s *script) events(kvs ...*mvccpb.KeyValue) {
	response := &pb.WatchResponse{}
	for _, kv := range kvs {
		e := &mvccpb.Event{Kv: kv}
		if kv.Version == 0 {
			e.Type = mvccpb.Event_DELETE
		}
		response.Events = append(response.Events, e)
		response.Header = at(kv.ModRevision)
	}
	s.deliver(response)
}

func (s *script) deliver(response *pb.WatchResponse) {
	if s.watch == nil {
		s.watch = &watch{client: "w", request: &pb.WatchCreateRequest{Key: []byte{0}, RangeEnd: []byte{0}, StartRevision: 2}}
		s.watches = append(s.watches, s.watch)
		s.deliver(&pb.WatchResponse{Created: true})
	}
	s.watch.deliveries = append(s.watch.deliveries, &delivery{s.watch, response, s.tick()})
}

// assume makes a condition hold from now on.
func (s *script) assume(condition Condition, member string) *period {
	p := &period{condition, member, s.tick(), never}
	s.periods = append(s.periods, p)
	return p
}

func (s *script) grant(lease, ttl, revision int64) {
	s.call("LeaseGrant", &pb.LeaseGrantRequest{ID: lease, TTL: ttl},
		&pb.LeaseGrantResponse{Header: at(revision), ID: lease, TTL: ttl})
}

func (s *script) renew(lease, ttl int64) {
	s.call("LeaseKeepAlive", &pb.LeaseKeepAliveRequest{ID: lease}, &pb.LeaseKeepAliveResponse{ID: lease, TTL: ttl})
}

func (s *script) revoke(lease int64, result any) {
	s.call("LeaseRevoke", &pb.LeaseRevokeRequest{ID: lease},
		or(result, func(r int64) protobuf.Message { return &pb.LeaseRevokeResponse{Header: at(r)} }))
}

// lock asks for the lock "l". Leases are single digits.
func (s *script) lock(lease int64, result any) *call {
	return s.call("Lock", &proto.LockRequest{Name: []byte("l"), Lease: lease}, or(result, func(r int64) protobuf.Message {
		return &proto.LockResponse{Header: lockAt(r), Key: []byte{'l', '/', '0' + byte(lease)}}
	}))
}

func (s *script) unlock(key string, result any) {
	s.call("Unlock", &proto.UnlockRequest{Key: []byte(key)},
		or(result, func(r int64) protobuf.Message { return &proto.UnlockResponse{Header: lockAt(r)} }))
}

// campaign is answered with a key that was created at a revision.
func (s *script) campaign(lease, create int64) *call {
	leader := &proto.LeaderKey{Key: []byte{'l', '/', '0' + byte(lease)}, Rev: create, Lease: lease}
	return s.call("Campaign", &proto.CampaignRequest{Name: []byte("l"), Lease: lease},
		&proto.CampaignResponse{Header: lockAt(create), Leader: leader})
}

// owned begins a history in which lease 1 owns the lock since revision 2, and lease 2 exists.
func (s *script) owned() {
	s.grant(1, 60, 1)
	s.grant(2, 60, 1)
	s.lock(1, 2)
	s.events(leased(1, kv("l/1", "", 2)))
}
