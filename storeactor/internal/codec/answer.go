package codec

import (
	"slices"
	"sync"

	"google.golang.org/protobuf/encoding/protowire"

	"troupe/proto"
)

const (
	// answerChunkBytes is the size of a pooled piece of an answer, answerSmallBytes the size up to which an answer is
	// one allocation of its own, and answerReferenceBytes the size from which a value is referenced instead of copied.
	answerChunkBytes     = 64 << 10
	answerSmallBytes     = 4 << 10
	answerReferenceBytes = 2 << 10
	// getReferenceBytes is answerReferenceBytes for the only value of a range.
	getReferenceBytes = 256
	// answerFramingBytes holds the tags and lengths around a few referenced values. A pooled piece for those alone would
	// take 96 MB while 1,500 such answers wait.
	answerFramingBytes = 64
)

// CopiedBytes returns how much of an encoded KeyValue an answer copies.
func CopiedBytes(kv []byte) int {
	if len(kv) >= answerReferenceBytes {
		return 0
	}
	return len(kv)
}

// RangeResult is what a range found, before it is written: references to stored bytes.
type RangeResult struct {
	Kvs   [][]byte // encoded KeyValues
	More  bool
	Count int64
	Bytes int // of Kvs with tag and length

	pooled *[][]byte // where Kvs came from, if borrowed
}

// Add appends an encoded KeyValue.
func (r *RangeResult) Add(kv []byte) {
	r.Kvs = append(r.Kvs, kv)
	r.Bytes += sizeBytesField(len(kv))
}

// rangeLists are lists for RangeResult.Kvs, so that a large range does not grow one each time.
var rangeLists = sync.Pool{New: func() any { return new([][]byte) }}

// Borrow gives the result a pooled list. After it was written, GiveBack must be called.
func (r *RangeResult) Borrow() { r.pooled = rangeLists.Get().(*[][]byte); r.Kvs = (*r.pooled)[:0] }

// GiveBack returns a borrowed list to its pool.
func (r *RangeResult) GiveBack() {
	if r.pooled != nil {
		clear(r.Kvs)
		*r.pooled = r.Kvs[:0]
		rangeLists.Put(r.pooled)
		r.pooled, r.Kvs = nil, nil
	}
}

func (r *RangeResult) size() int {
	n := r.Bytes + sizeVarintField(uint64(r.Count))
	if r.More {
		n += 2
	}
	return n
}

func (r *RangeResult) write(w *bodyWriter) {
	for _, kv := range r.Kvs {
		w.field(tagRangeKeyValue, kv)
	}
	r.writeCounts(w)
}

func (r *RangeResult) writeCounts(w *bodyWriter) {
	if r.More {
		w.number(tagRangeMore, 1)
	}
	w.number(tagRangeCount, uint64(r.Count))
}

// opKind says what an operation of a txn was. It is the tag of its field in a ResponseOp.
type opKind uint8

// The kinds.
const (
	opNone   opKind = 0
	OpRange  opKind = 1<<3 | 2
	OpPut    opKind = 2<<3 | 2
	OpDelete opKind = 3<<3 | 2
	OpTxn    opKind = 4<<3 | 2
)

// OpResult is the result of one operation, alone or inside a txn.
type OpResult struct {
	Kind     opKind
	Revision proto.Revision // of the inner header
	Ranged   RangeResult    // OpRange
	Deleted  int64          // OpDelete
	Previous [][]byte       // OpPut (at most one) and OpDelete
	Txn      *TxnResult     // OpTxn
	bytes    int            // of the message with its header, set by measure
}

// TxnResult is the result of a txn.
type TxnResult struct {
	Succeeded bool
	Ops       []OpResult
}

// size is the encoded length without the header.
func (o *OpResult) size() int {
	switch o.Kind {
	case OpRange:
		return o.Ranged.size()
	case OpTxn:
		return o.Txn.size()
	}
	n := sizeVarintField(uint64(o.Deleted))
	for _, kv := range o.Previous {
		n += sizeBytesField(len(kv))
	}
	return n
}

// write writes the message without its header.
func (o *OpResult) write(w *bodyWriter) {
	switch o.Kind {
	case OpRange:
		o.Ranged.write(w)
	case OpPut:
		for _, kv := range o.Previous {
			w.field(tagPutPrevious, kv)
		}
	case OpDelete:
		w.number(tagDeleteDeleted, uint64(o.Deleted))
		for _, kv := range o.Previous {
			w.field(tagDeletePrevious, kv)
		}
	case OpTxn:
		o.Txn.write(w)
	}
}

// headerSize is the size of an inner header, which has nothing but a revision, and that of a nested txn nothing at
// all.
func (o *OpResult) headerSize() int { return sizeBytesField(sizeVarintField(uint64(o.Revision))) }

// measure gives the size of the ResponseOp, and keeps what write needs of it.
func (o *OpResult) measure() int {
	if o.Kind == opNone {
		return 0
	}
	o.bytes = o.headerSize() + o.size()
	return sizeBytesField(o.bytes)
}

// writeOp writes the ResponseOp. measure must have been called.
func (o *OpResult) writeOp(w *bodyWriter) {
	if o.Kind == opNone {
		w.head(tagTxnResponse, 0)
		return
	}
	w.head(tagTxnResponse, sizeBytesField(o.bytes))
	w.head(byte(o.Kind), o.bytes)
	w.head(tagHeader, sizeVarintField(uint64(o.Revision)))
	w.number(tagHeaderRevision, uint64(o.Revision))
	o.write(w)
}

func (t *TxnResult) size() int {
	n := 0
	if t.Succeeded {
		n = 2
	}
	for i := range t.Ops {
		n += sizeBytesField(t.Ops[i].measure())
	}
	return n
}

// write writes the TxnResponse without its header. size must have been called.
func (t *TxnResult) write(w *bodyWriter) {
	if t.Succeeded {
		w.number(tagTxnSucceeded, 1)
	}
	for i := range t.Ops {
		t.Ops[i].writeOp(w)
	}
}

// answerChunk is a pooled piece of an answer.
type answerChunk [answerChunkBytes]byte

var answerChunks = sync.Pool{New: func() any { return new(answerChunk) }}

// bodyWriter writes an answer: small ones into one allocation of their own, others into pooled chunks, and large
// values not at all, they are referenced. What is referenced is memory of ours that never changes; bytes of the file
// have been copied before they get here.
type bodyWriter struct {
	pieces [][]byte
	chunks []*answerChunk
	open   []byte // the piece being filled; its array does not grow
	pooled bool
}

// ownedResult is a result with room for its only piece, so that a small answer costs two allocations.
type ownedResult struct {
	proto.Result
	piece [1][]byte
}

// message is what can be written.
type message interface {
	size() int
	write(w *bodyWriter)
}

// NewResult makes the answer with that revision and that body.
func NewResult(revision proto.Revision, m message) *proto.Result {
	if r, ok := m.(*RangeResult); ok && len(r.Kvs) == 1 && r.Count > 0 && r.Bytes >= getReferenceBytes {
		return getResult(revision, r)
	}
	size := m.size()
	if size == 0 {
		return &proto.Result{Revision: revision}
	}
	if size <= answerSmallBytes {
		w := bodyWriter{open: make([]byte, 0, size)}
		m.write(&w)
		return BytesResult(revision, w.open)
	}
	w := bodyWriter{pooled: true, open: make([]byte, 0, answerFramingBytes)}
	m.write(&w)
	w.close()
	return &proto.Result{Revision: revision, Body: proto.Body{Pieces: w.pieces, Release: w.release}}
}

// getResult refers to the only value of a range, which is cheaper than to copy even a small one.
func getResult(revision proto.Revision, found *RangeResult) *proto.Result {
	r := new(struct {
		proto.Result
		pieces  [3][]byte
		framing [24]byte
	})
	head := appendBytesHead(r.framing[:0], tagRangeKeyValue, len(found.Kvs[0]))
	tail := bodyWriter{open: head[len(head):]}
	found.writeCounts(&tail)
	r.pieces = [...][]byte{slices.Clip(head), found.Kvs[0], tail.open}
	r.Revision, r.Body.Pieces = revision, r.pieces[:]
	return &r.Result
}

// BytesResult makes the answer with that body, which may be empty.
func BytesResult(revision proto.Revision, body []byte) *proto.Result {
	if len(body) == 0 {
		return &proto.Result{Revision: revision}
	}
	r := &ownedResult{}
	r.piece[0] = body
	r.Revision, r.Body.Pieces = revision, r.piece[:]
	return &r.Result
}

// GrantResult answers the grant of a lease.
func GrantResult(revision proto.Revision, l proto.Lease) *proto.Result {
	body := appendVarintField(nil, tagLeaseID, uint64(l.ID))
	return BytesResult(revision, appendVarintField(body, tagLeaseTTL, uint64(l.TTL)))
}

// AuthStatusResult answers AuthStatus.
func AuthStatusResult(revision proto.Revision, enabled bool, authRevision uint64) *proto.Result {
	var body []byte
	if enabled {
		body = appendVarintField(body, tagAuthOn, 1)
	}
	return BytesResult(revision, appendVarintField(body, tagAuthNumber, authRevision))
}

// number writes a number; zero is omitted.
func (w *bodyWriter) number(tag byte, v uint64) {
	w.room(1 + protowire.SizeVarint(v))
	w.open = appendVarintField(w.open, tag, v)
}

// head writes tag and length of a field.
func (w *bodyWriter) head(tag byte, n int) {
	w.room(sizeBytesField(n) - n)
	w.open = appendBytesHead(w.open, tag, n)
}

// field writes a field with its bytes.
func (w *bodyWriter) field(tag byte, b []byte) {
	w.head(tag, len(b))
	if w.pooled && len(b) >= answerReferenceBytes {
		w.close()
		w.pieces = append(w.pieces, b)
		return
	}
	w.room(len(b))
	w.open = append(w.open, b...)
}

// room makes sure that the open piece takes n more bytes, n being at most a chunk.
func (w *bodyWriter) room(n int) {
	if !w.pooled || cap(w.open)-len(w.open) >= n {
		return
	}
	w.close()
	c := answerChunks.Get().(*answerChunk)
	w.chunks = append(w.chunks, c)
	w.open = c[:0]
}

// close ends the open piece; what is left of its chunk may be used for the next.
func (w *bodyWriter) close() {
	if len(w.open) > 0 {
		n := len(w.open)
		w.pieces = append(w.pieces, w.open[:n:n])
		w.open = w.open[n:]
	}
}

func (w *bodyWriter) release() {
	for _, c := range w.chunks {
		answerChunks.Put(c)
	}
	w.chunks = nil
}

func init() {
	if answerSmallBytes > answerChunkBytes {
		panic("storeactor: limits contradict each other")
	}
}
