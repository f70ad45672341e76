package gateway

import (
	"context"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/proto"
	"troupe/storeactor"
)

// overtakenRoom has applied an entry of term 3 by the time that a read of a state of term 2 returns.
type overtakenRoom struct{ *fakeRoom }

func overtaken() *proto.Result { return &proto.Result{Revision: 1, Term: 2} }

func (overtakenRoom) Range(context.Context, *pb.RangeRequest) (*proto.Result, error) {
	return overtaken(), nil
}

func (overtakenRoom) Txn(context.Context, *pb.TxnRequest) (*proto.Result, error) {
	return overtaken(), nil
}

func (overtakenRoom) RangeChunk(context.Context, *pb.RangeRequest, []byte, int64) (storeactor.RangeChunk, error) {
	return storeactor.RangeChunk{At: 1, Result: overtaken()}, nil
}

// Patroni would take old data with the new term for current.
func TestHeader_OfAReadNamesTheTermOfItsData(t *testing.T) {
	e := newReadyEdge(t, func(c *Config) { c.Store = overtakenRoom{c.Store.(*fakeRoom)} })
	kv := pb.NewKVClient(e.conn)
	for name, q := range map[string]*pb.RangeRequest{
		"a key":    {Key: []byte("a")},
		"a prefix": {Key: []byte("a"), RangeEnd: []byte("b")},
		"a count":  {Key: []byte("a"), RangeEnd: []byte("b"), CountOnly: true},
	} {
		q.Serializable = true
		read, err := kv.Range(within(t), q)
		if err != nil || read.Header.RaftTerm != 2 {
			t.Errorf("a range of %s: %v, %v", name, read, err)
		}
		get := &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: q}}
		txn, err := kv.Txn(within(t), &pb.TxnRequest{Success: []*pb.RequestOp{get}})
		if err != nil || txn.Header.RaftTerm != 2 {
			t.Errorf("a transaction of %s: %v, %v", name, txn, err)
		}
	}
}
