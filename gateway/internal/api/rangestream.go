package api

import (
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/protowire"

	"troupe/gateway/internal/admission"
	"troupe/gateway/internal/backend"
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
// last message has a header, `more` and `count`, as in etcd. Between chunks nothing is held: a client that does not
// read pins no view, and a compaction that passes the revision ends the stream with that error.
func (s *Server) rangeStream(stream *stream, q *pb.RangeRequest) error {
	done, err := stream.admit()
	if err != nil {
		return err
	}
	defer done()
	if err := storeactor.CheckRange(q); err != nil {
		return err
	}
	if err := storeactor.CheckRangeStream(q); err != nil {
		return err
	}
	c := new(telemetry.Call)
	c.Begin(stream.ctx)
	stream.call = c
	defer s.noteSlowStream(stream, q)
	return s.sendRange(stream, q)
}

// noteSlowStream logs a streamed range that took the member long. The time in which the client had to take what was
// sent is the client's.
func (s *Server) noteSlowStream(stream *stream, q *pb.RangeRequest) {
	c := stream.call
	if c.Took()-c.Spent(telemetry.PhaseSend) > s.cfg.SlowRequest {
		s.cfg.Recorder.Slow(c, pb.KV_RangeStream_FullMethodName, q,
			telemetry.Outcome{Count: stream.count, Bytes: stream.bytes, Revision: q.Revision})
	}
}

// noteChunk counts a chunk as etcd does, as a range of its own.
func (s *Server) noteChunk(took time.Duration, err error) {
	s.cfg.Store.NoteRange()
	s.cfg.Recorder.ObserveRange(took, err)
}

func (s *Server) sendRange(stream *stream, q *pb.RangeRequest) error {
	ctx := stream.call
	if !q.Serializable {
		if err := s.cfg.State.Linearize(ctx); err != nil {
			return err
		}
	}
	if q.CountOnly {
		return s.sendCount(stream, q)
	}
	chunks := chunkSizes{limit: rangeStreamKeysFirst, bytesMax: s.cfg.RequestBytesMax, left: q.Limit}
	sent, from := int64(0), []byte(nil)
	var revision proto.Revision // the store's at the first chunk: clients watch from the one after it
	for {
		var chunk storeactor.RangeChunk
		out, err := s.readWhole(ctx, false, func() (_ *proto.Result, err error) {
			chunk, err = s.cfg.Guard.RangeChunk(ctx, q, from, chunks.next())
			return chunk.Result, err
		})
		s.noteChunk(stream.call.Lap(telemetry.PhaseRead), err)
		if err != nil {
			return err
		}
		if from == nil {
			revision, q.Revision = out.Header.Revision, int64(chunk.At)
		}
		sent += chunk.Keys
		if chunk.Next == nil || chunks.took(chunk.Keys, chunk.Bytes) {
			return s.sendLast(stream, q, &chunk, sent, revision, out.Reservation)
		}
		from = chunk.Next
		if err := s.sendChunk(stream, nil, out.Body, out.Reservation); err != nil {
			return err
		}
	}
}

// sendLast sends the last chunk, with what is known only now.
func (s *Server) sendLast(stream *stream, q *pb.RangeRequest, chunk *storeactor.RangeChunk, sent int64,
	revision proto.Revision, held *admission.Reservation) error {
	count := sent
	if chunk.Next != nil {
		rest, err := s.cfg.Guard.CountFrom(stream.call, q, chunk.Next)
		if err != nil {
			backend.Release(chunk.Result)
			held.Release()
			return err
		}
		count += rest
	}
	stream.count = count
	front := s.header(revision).RangePrefix(chunk.Next != nil, count)
	return s.sendChunk(stream, front, chunk.Result.Body, held)
}

func (s *Server) sendCount(stream *stream, q *pb.RangeRequest) error {
	result, err := s.cfg.Guard.Range(stream.call, q)
	s.cfg.Recorder.ObserveRange(stream.call.Lap(telemetry.PhaseRead), err)
	if err != nil {
		return err
	}
	return s.sendChunk(stream, s.header(result.Revision).RangePrefix(false, 0), result.Body, nil)
}

// sendChunk sends one RangeStreamResponse: fields of a RangeResponse, then the body.
func (s *Server) sendChunk(stream *stream, front []byte, body proto.Body, held *admission.Reservation) error {
	size := body.Len()
	prefix := protowire.AppendTag(make([]byte, 0, len(front)+wire.HeaderBytesMax), fieldStreamRange, protowire.BytesType)
	prefix = protowire.AppendVarint(prefix, uint64(len(front)+size))
	prefix = append(prefix, front...)
	err := stream.send(&wire.Response{Prefix: prefix, Body: body, Reservation: held})
	stream.call.Lap(telemetry.PhaseSend)
	stream.bytes += len(prefix) + size
	return err
}

// chunkSizes decides how many keys the next chunk has: twice as many while chunks are small, half as many when they are
// too large, and never more than the client's limit leaves.
type chunkSizes struct {
	limit    int64 // keys of the next chunk
	bytesMax int
	left     int64 // of the client's limit; 0 or less: no limit
}

func (c *chunkSizes) next() int64 {
	if c.left > 0 {
		return min(c.limit, c.left)
	}
	return c.limit
}

// took notes what a chunk was like and reports whether the client's limit is reached.
func (c *chunkSizes) took(keys int64, bytes int) (done bool) {
	switch {
	case bytes < c.bytesMax/2:
		c.limit *= 2
	case bytes > 2*c.bytesMax:
		c.limit = max(c.limit/2, 1)
	}
	if c.left <= 0 {
		return false
	}
	c.left -= keys
	return c.left <= 0
}
