package logentry

import (
	"slices"
	"unicode/utf8"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/protowire"
	pb "google.golang.org/protobuf/proto"
)

// The protobuf library copies a key's value three times: when it decodes a client's request, when it encodes the raft
// entry, and when a follower decodes that entry. The decoder in this file avoids these copies for puts and simple
// transactions. The decoded keys and values are slices of the entry, so code that keeps one beyond the request must
// clone it.
//
// The decoder accepts only the exact bytes that pb.Marshal would produce. Anything else, such as a field that occurs
// twice or an unknown field, is left to the protobuf library. So this decoder never decides whether a request is valid,
// and a client cannot use it to put bytes into the log that some version of etcd would decode differently.

const (
	requestFieldPut, requestFieldTxn = 4, 6
	// envelopeBytes is the extra capacity for turning a request into an entry. It covers the request's tag and length, and
	// a header with a short user name.
	envelopeBytes = 48
	// listMax limits the comparisons, and the operations of each branch, in a transaction that this decoder accepts. The
	// decoded transaction is then too small to need a reservation in the gateway's memory budget.
	listMax = 16
)

// Write holds a client's put or transaction, already encoded as a raft entry except for the entry's header. The zero
// value holds no request.
type Write struct {
	request pb.Message
	data    []byte
	// Reserved is the memory that the caller holds for the response. It may be set for a request of any kind.
	Reserved int
}

// Read decodes a request of size bytes, which copyTo supplies, and keeps those bytes in w. into must be an empty
// message, and must not be changed afterwards. If Read returns false, the caller must decode the request with
// pb.Unmarshal instead.
func (w *Write) Read(into pb.Message, size int, copyTo func([]byte) int) (ok bool) {
	var data []byte
	fetch := func(field protowire.Number) fields {
		data = protowire.AppendTag(slices.Grow(data, size+envelopeBytes), field, protowire.BytesType)
		data = protowire.AppendVarint(data, uint64(size))
		data = data[:len(data)+size]
		copyTo(data[len(data)-size:])
		return data[len(data)-size:]
	}
	switch r := into.(type) {
	case *etcdserverpb.PutRequest:
		ok = readPut(fetch(requestFieldPut), r)
	case *etcdserverpb.TxnRequest:
		ok = readTxn(fetch(requestFieldTxn), r)
	}
	if ok {
		*w = Write{request: into, data: data}
	}
	return ok
}

// Size returns the encoded size of request. If w.Read has decoded that request, w still holds its encoding, and Size
// returns the length of that. The length includes a tag and a length prefix, so it is a few bytes more than pb.Size.
func (w *Write) Size(request pb.Message) int {
	if w.request != request {
		return pb.Size(request)
	}
	return len(w.data)
}

// Marshal is like pb.Marshal for a request r that has a header. If r contains the put or transaction that w.Read has
// decoded, Marshal reuses the client's encoding, which w still holds, and encodes only the header. w is then empty. w
// may be nil.
func (w *Write) Marshal(r *etcdserverpb.InternalRaftRequest) ([]byte, error) {
	if w == nil || w.request != r.Put && w.request != r.Txn {
		return pb.Marshal(r)
	}
	data := protowire.AppendTag(w.data, requestFieldHeader, protowire.BytesType)
	*w = Write{}
	data = protowire.AppendVarint(data, uint64(pb.Size(r.Header)))
	return pb.MarshalOptions{UseCachedSize: true}.MarshalAppend(data, r.Header)
}

func readEntry(f fields, r *etcdserverpb.InternalRaftRequest) (ok bool) {
	put, txn, header := f.bytes(requestFieldPut), f.bytes(requestFieldTxn), f.bytes(requestFieldHeader)
	switch {
	case len(f) > 0 || header == nil || (put == nil) == (txn == nil):
		return false
	case put != nil:
		r.Put = new(etcdserverpb.PutRequest)
		ok = readPut(put, r.Put)
	default:
		r.Txn = new(etcdserverpb.TxnRequest)
		ok = readTxn(txn, r.Txn)
	}
	r.Header = &etcdserverpb.RequestHeader{
		ID: header.number(1), Username: string(header.bytes(2)), AuthRevision: header.number(3)}
	return ok && len(header) == 0 && utf8.ValidString(r.Header.Username)
}

func readPut(f fields, r *etcdserverpb.PutRequest) bool {
	r.Key, r.Value, r.Lease = f.bytes(1), f.bytes(2), int64(f.number(3))
	prevKV := f.number(4)
	r.PrevKv = prevKV == 1
	return len(f) == 0 && prevKV <= 1
}

func readTxn(f fields, r *etcdserverpb.TxnRequest) bool {
	return readList(&f, 1, &r.Compare, readCompare) && readList(&f, 2, &r.Success, readOp) &&
		readList(&f, 3, &r.Failure, readOp) && len(f) == 0
}

func readList[T pb.Message](f *fields, field protowire.Number, list *[]T, read func(fields) (T, bool)) bool {
	for encoded := f.bytes(field); encoded != nil; encoded = f.bytes(field) {
		element, ok := read(encoded)
		if !ok || len(*list) == listMax {
			return false
		}
		*list = append(*list, element)
	}
	return true
}

// readCompare decodes a comparison of a single key's version, create revision or mod revision. It returns false for any
// other comparison.
func readCompare(f fields) (*etcdserverpb.Compare, bool) {
	result, target := f.number(1), f.number(2)
	all := new(struct { // one allocation
		compare  etcdserverpb.Compare
		version  etcdserverpb.Compare_Version
		created  etcdserverpb.Compare_CreateRevision
		modified etcdserverpb.Compare_ModRevision
	})
	c := &all.compare
	c.Result, c.Target = etcdserverpb.Compare_CompareResult(result), etcdserverpb.Compare_CompareTarget(target)
	c.Key = f.bytes(3)
	var operand uint64
	switch target {
	case uint64(etcdserverpb.Compare_VERSION):
		operand, f = f.peek(4, protowire.VarintType)
		c.TargetUnion, all.version.Version = &all.version, int64(operand)
	case uint64(etcdserverpb.Compare_CREATE):
		operand, f = f.peek(5, protowire.VarintType)
		c.TargetUnion, all.created.CreateRevision = &all.created, int64(operand)
	case uint64(etcdserverpb.Compare_MOD):
		operand, f = f.peek(6, protowire.VarintType)
		c.TargetUnion, all.modified.ModRevision = &all.modified, int64(operand)
	default:
		return nil, false
	}
	return c, f != nil && len(f) == 0 && result <= uint64(etcdserverpb.Compare_NOT_EQUAL)
}

// readOp decodes a put, or a read of a single key, with one allocation. It returns false for any other operation.
func readOp(f fields) (*etcdserverpb.RequestOp, bool) {
	if get := f.bytes(1); get != nil {
		all := new(struct {
			op      etcdserverpb.RequestOp
			choice  etcdserverpb.RequestOp_RequestRange
			request etcdserverpb.RangeRequest
		})
		all.op.Request, all.choice.RequestRange, all.request.Key = &all.choice, &all.request, get.bytes(1)
		return &all.op, len(get) == 0 && len(f) == 0
	}
	all := new(struct {
		op      etcdserverpb.RequestOp
		choice  etcdserverpb.RequestOp_RequestPut
		request etcdserverpb.PutRequest
	})
	all.op.Request, all.choice.RequestPut = &all.choice, &all.request
	put := f.bytes(2)
	return &all.op, len(f) == 0 && readPut(put, &all.request)
}

// fields is the unread part of an encoded message. The methods number and bytes read the field with a given field
// number. If that field is not next, has its zero value, or is not in its shortest encoding, they return zero and
// consume nothing. So if no bytes are left after all fields were read in order, the message was encoded exactly as
// pb.Marshal would encode it.
type fields []byte

// peek returns the varint that follows the given tag, and the bytes after that varint. It returns nil bytes if the next
// field has another tag, or is not in its shortest encoding.
func (f fields) peek(field protowire.Number, kind protowire.Type) (uint64, fields) {
	tag, n := protowire.ConsumeVarint(f)
	if tag != protowire.EncodeTag(field, kind) || n != protowire.SizeVarint(tag) {
		return 0, nil
	}
	value, m := protowire.ConsumeVarint(f[n:])
	if m != protowire.SizeVarint(value) {
		return 0, nil
	}
	return value, f[n+m:]
}

func (f *fields) number(field protowire.Number) uint64 {
	value, rest := f.peek(field, protowire.VarintType)
	if value != 0 {
		*f = rest
	}
	return value
}

func (f *fields) bytes(field protowire.Number) fields {
	length, rest := f.peek(field, protowire.BytesType)
	if length == 0 || length > uint64(len(rest)) {
		return nil
	}
	*f = rest[length:]
	return rest[:length:length]
}
