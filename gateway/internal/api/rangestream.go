package api

import (
	"bytes"
	"cmp"
	"context"
	"math"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/protowire"

	"troupe/gateway/internal/admission"
	"troupe/gateway/internal/rpcerr"
	"troupe/gateway/internal/telemetry"
	"troupe/gateway/internal/wire"
	"troupe/proto"
	"troupe/storeactor"
)

const (
	// rangeStreamKeysFirst is how many keys the first message of a streamed range has; etcd's.
	rangeStreamKeysFirst = 10
	// fieldStreamRange is the only field of RangeStreamResponse.
	fieldStreamRange = 1
)

// rangeStream answers a range in chunks that grow towards half of the largest request, all at one revision. Only the
// last message has a header, `more` and `count`, as in etcd. Between chunks no view is held: a client that does not
// read pins no history, and a compaction that passes the revision ends the stream with that error.
func (s *Server) rangeStream(stream *stream, q *pb.RangeRequest) error {
	// Now that the request has been read, a drain waits for the stream instead of ending it.
	s.cfg.Admission.Work.Enter()
	defer s.cfg.Admission.Work.Leave()
	if !stream.keep() {
		return rpcerr.ErrDraining
	}
	if err := storeactor.CheckRange(q); err != nil {
		return err
	}
	if err := storeactor.CheckRangeStream(q); err != nil {
		return err
	}
	c := telemetry.CallOf(stream.ctx)
	stream.call = c
	err := s.sendRange(stream, q)
	s.recordCall(c, &stream.input, stream.bytes)
	if c.Took()-c.Spent(telemetry.PhaseSend) > s.cfg.SlowRequest { // a slow reader does not make the request slow
		s.cfg.Recorder.Slow(c, pb.KV_RangeStream_FullMethodName, q,
			telemetry.Outcome{Count: stream.count, Bytes: stream.bytes, Revision: q.Revision})
	}
	return err
}

func (s *Server) sendRange(stream *stream, q *pb.RangeRequest) error {
	ctx := stream.call
	if !q.Serializable {
		if err := s.cfg.Linearize(ctx); err != nil {
			return err
		}
	}
	if q.CountOnly {
		return s.sendCount(stream, q)
	}
	return s.sendChunks(stream, q)
}

// rangeCursor is where a stream goes on. With a sort target that is a plan, which is kept only while memory is free.
type rangeCursor struct {
	from   []byte
	sorted bool
	memory admission.Reserver
}

func (c *rangeCursor) moveTo(next []byte) {
	if c.from = next; !c.sorted {
		return
	}
	c.from = bytes.Clone(next) // without the part that has been sent
	c.memory.Release()
	if !c.memory.Try(len(next), len(next)) {
		c.dropPlan()
	}
}

func (c *rangeCursor) dropPlan() {
	if c.sorted {
		c.from = storeactor.ShortenPlan(c.from)
		c.memory.Release()
	}
}

func (s *Server) sendChunks(stream *stream, q *pb.RangeRequest) error {
	ctx := stream.call
	limit, keys := cmp.Or(max(q.Limit, 0), math.MaxInt64), int64(rangeStreamKeysFirst)
	sent := int64(0)
	at := rangeCursor{sorted: q.SortTarget != pb.RangeRequest_KEY}
	at.memory = s.cfg.Admission.Reserver(ctx, admission.Response)
	defer at.memory.Release()
	var header wire.Header // that of the first chunk: clients watch from the revision after it
	for {
		var chunk storeactor.RangeChunk
		out, err := s.readHolding(ctx, at.sorted, at.dropPlan, func(ctx context.Context) (_ *proto.Result, err error) {
			chunk, err = s.cfg.Guard.RangeChunk(ctx, q, at.from, min(keys, limit-sent))
			return chunk.Result, err
		})
		s.cfg.Store.NoteRange() // as in etcd, each chunk counts as a range
		s.cfg.Recorder.ObserveRange(ctx.EndPhase(telemetry.PhaseRead), err)
		if err != nil {
			return err
		}
		if at.from == nil {
			header, q.Revision = out.Header, int64(chunk.At)
		}
		sent += chunk.Keys
		if chunk.Next == nil || sent >= limit {
			out.Header = header
			return s.sendLast(stream, q, out, chunk.Next, sent)
		}
		at.moveTo(chunk.Next)
		switch { // twice as many keys while chunks are small, half as many when they are too large
		case chunk.Bytes < s.cfg.RequestBytesMax/2 && chunk.Keys == keys: // the store may have ended it early
			keys *= 2
		case chunk.Bytes > 2*s.cfg.RequestBytesMax:
			keys = max(keys/2, 1)
		}
		if err := s.sendChunk(stream, nil, out); err != nil {
			return err
		}
	}
}

// sendLast sends the last chunk, with what is known only now.
func (s *Server) sendLast(stream *stream, q *pb.RangeRequest, out *wire.Response, next []byte, count int64) error {
	if next != nil {
		from := next
		if q.SortTarget != pb.RangeRequest_KEY { // the keys that were sent lie anywhere in the range
			from, count = q.Key, 0
		}
		rest, err := s.cfg.Guard.CountFrom(stream.call, q, from)
		if err != nil {
			out.Release()
			out.Reservation.Release()
			return err
		}
		count += rest
	}
	stream.count = count
	return s.sendChunk(stream, out.Header.RangePrefix(next != nil, count), out)
}

func (s *Server) sendCount(stream *stream, q *pb.RangeRequest) error {
	result, err := s.cfg.Guard.Range(stream.call, q)
	s.cfg.Recorder.ObserveRange(stream.call.EndPhase(telemetry.PhaseRead), err)
	if err != nil {
		return err
	}
	return s.sendChunk(stream, s.headerOf(result).RangePrefix(false, 0), s.response(result))
}

// sendChunk sends one RangeStreamResponse: fields of a RangeResponse, then the body.
func (s *Server) sendChunk(stream *stream, front []byte, out *wire.Response) error {
	size := out.Len()
	prefix := protowire.AppendTag(make([]byte, 0, len(front)+wire.HeaderBytesMax), fieldStreamRange, protowire.BytesType)
	prefix = protowire.AppendVarint(prefix, uint64(len(front)+size))
	out.Prefix = append(prefix, front...)
	stream.bytes += len(out.Prefix) + size
	defer stream.call.EndPhase(telemetry.PhaseSend)
	return stream.send(out)
}
