package pipeline

import (
	"bytes"
	"encoding/binary"
	"errors"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
)

// Load is the call that every caller repeats.
type Load string

// A Guarded write is a transaction that compares the key's revision and puts it. A Get needs an earlier write.
const (
	Put     Load = "put"
	Guarded Load = "guarded"
	Get     Load = "get"
)

const (
	valueBytes      = 1 << 10
	requestBytesMax = 2 * valueBytes
	// prefixBytes precede each gRPC message: whether it is compressed, and its length.
	prefixBytes = 5
)

var value = bytes.Repeat([]byte("v"), valueBytes)

// caller owns one key.
type caller struct {
	put      pb.PutRequest
	get      pb.RangeRequest
	guarded  pb.TxnRequest
	revision pb.Compare_ModRevision

	sent              time.Time
	request, response []byte
}

func newCaller(key string) *caller {
	c := &caller{request: make([]byte, prefixBytes, requestBytesMax)}
	c.put.Key, c.put.Value, c.get.Key = []byte(key), value, []byte(key)
	c.guarded.Compare = []*pb.Compare{{Key: c.put.Key, Target: pb.Compare_MOD, TargetUnion: &c.revision}}
	c.guarded.Success = []*pb.RequestOp{{Request: &pb.RequestOp_RequestPut{RequestPut: &c.put}}}
	return c
}

func (c *caller) begin(load Load) (method string, request []byte, err error) {
	var message proto.Message
	switch load {
	case Put:
		method, message = pb.KV_Put_FullMethodName, &c.put
	case Guarded:
		method, message = pb.KV_Txn_FullMethodName, &c.guarded
	case Get:
		method, message = pb.KV_Range_FullMethodName, &c.get
	}
	c.sent, c.response = time.Now(), c.response[:0]
	request, err = proto.MarshalOptions{}.MarshalAppend(c.request, message)
	binary.BigEndian.PutUint32(request[1:], uint32(len(request)-prefixBytes))
	return method, request, err
}

// check verifies the response, and notes the revision of a write.
func (c *caller) check(load Load) (err error) {
	body, right := c.response[min(prefixBytes, len(c.response)):], true
	switch load {
	case Put:
		var r pb.PutResponse
		err = proto.Unmarshal(body, &r)
		c.revision.ModRevision = r.GetHeader().GetRevision()
	case Guarded:
		var r pb.TxnResponse
		err = proto.Unmarshal(body, &r)
		c.revision.ModRevision, right = r.GetHeader().GetRevision(), r.Succeeded
	case Get:
		var r pb.RangeResponse
		err = proto.Unmarshal(body, &r)
		right = len(r.Kvs) == 1 && r.Kvs[0].ModRevision == c.revision.ModRevision && bytes.Equal(r.Kvs[0].Value, value)
	}
	if err == nil && (!right || c.revision.ModRevision == 0) {
		return errors.New("wrong response")
	}
	return err
}
