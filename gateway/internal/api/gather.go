package api

import (
	"cmp"
	"context"
	"errors"
	"math"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/gateway/internal/admission"
	"troupe/gateway/internal/upstream"
	"troupe/gateway/internal/wire"
	"troupe/proto"
	"troupe/storeactor"
)

// A read that has to wait for memory discards what it has read and starts again: fifty waiting readers would otherwise
// hold fifty whole responses. A range in key order is read in pieces, so that it finds out early.
//
// While memory is free, a range reserves only what it has read. The size of the rest is a guess, which is far too high
// if a few large values come before many small ones. So the guess counts only in a shortage, and is bounded. If a range
// must start again, and by the guess would not even fit into an empty pool, the rest is measured first. A range that
// can never fit is then refused after one attempt.
const (
	// pieceBytes is how much of a range is read at a time, before memory is reserved for it.
	pieceBytes = 1 << 20
	// pieceKeysMin and pieceKeysMax bound the keys of a piece, whose size is only a guess from earlier ones.
	pieceKeysMin, pieceKeysMax = 8, 2048
	// pieceKeyBytesFirst is the cautious guess for a key with its value before anything has been read.
	pieceKeyBytesFirst = 32 << 10
	// unplannedBytesMax is the size from which a range reserves its whole size at once, if others wait.
	unplannedBytesMax = 4 << 20
	// A range waits for its connection's turn when it has read turnBytesMin, unless its limit keeps it below pageBytesMax.
	turnBytesMin, pageBytesMax = 2 << 20, 8 << 20
	// gatherTriesMax is how often a range starts again, because it was underestimated or a compaction passed it.
	gatherTriesMax = 8
)

// inPieces reports whether a range can be read in pieces with the response it has as a whole.
func inPieces(q *pb.RangeRequest) bool {
	return len(q.RangeEnd) > 0 && !q.CountOnly && q.SortTarget == pb.RangeRequest_KEY &&
		storeactor.CheckRangeStream(q) == nil
}

// gather answers a range for which inPieces holds. Errors: as of Store.RangeChunk and Reserver.Reserve.
func (s *Server) gather(ctx context.Context, q *pb.RangeRequest) (*wire.Response, error) {
	s.cfg.Store.NoteRange()
	reserver := s.cfg.Admission.Reserver(ctx, admission.Response)
	defer reserver.Release()
	needed := 0
	for try := 0; ; try++ {
		out := new(wire.Response)
		var err error
		needed, err = s.readPieces(ctx, q, out, &reserver, needed)
		if needed == 0 && err == nil {
			out.Reservation = reserver.Take(out.Len())
			return out, nil
		}
		out.Release()
		switch {
		case err == nil && try == gatherTriesMax:
			err = s.cfg.Admission.RefuseResponse(needed)
		case errors.Is(err, storeactor.ErrCompacted) && q.Revision <= 0 && try < gatherTriesMax:
			continue // the client asked for the current revision, and a compaction has passed it
		case err == nil:
			err = reserver.Reserve(ctx, needed)
		}
		if err != nil {
			return nil, err
		}
	}
}

// readPieces reads a range into out, at one revision. planned bytes are reserved already. If the range
// does not fit, it returns how many to wait for.
func (s *Server) readPieces(ctx context.Context, q *pb.RangeRequest, out *wire.Response, reserver *admission.Reserver,
	planned int) (needed int, err error) {
	piece := &pb.RangeRequest{Key: q.Key, RangeEnd: q.RangeEnd, Revision: q.Revision, KeysOnly: q.KeysOnly,
		Serializable: q.Serializable}
	limit, keyBytes := cmp.Or(max(q.Limit, 0), math.MaxInt64), s.keyBytes.Load()
	var from []byte
	var keys int64
	needsTurn := planned == 0 // the queue for memory has ordered the others
	for bytes, done := 0, false; !done; {
		next := min(max(pieceBytes/keyBytes, pieceKeysMin), pieceKeysMax, limit-keys)
		if planned == 0 && s.cfg.Admission.Short() {
			next = min(next, max(4*keys, pieceKeysMin)) // there is no memory for a wrong guess
		}
		chunk, err := s.cfg.Guard.RangeChunk(ctx, piece, from, next)
		if err != nil {
			return 0, err
		}
		if from == nil {
			out.Header, out.Body, piece.Revision = s.headerOf(chunk.Result), chunk.Result.Body, int64(chunk.At)
		} else {
			out.More = append(out.More, chunk.Result.Body)
		}
		from, keys, bytes = chunk.Next, keys+chunk.Keys, bytes+chunk.Result.Body.Len()
		keyBytes, done = int64(bytes)/max(keys, 1)+1, from == nil || keys >= limit
		refused := !reserver.Try(bytes, bytes)
		if needsTurn && !refused && !done && bytes >= turnBytesMin && limit > pageBytesMax/keyBytes {
			needsTurn = false
			if err := reserver.AwaitListTurn(ctx); err != nil {
				return 0, err
			}
		}
		if refused { // counting takes time, in which a crowd of readers would hold its pieces without a reservation
			out.Release()
			*out = wire.Response{Count: out.Count}
		} else if !done && (bytes <= planned || bytes < unplannedBytesMax || !s.cfg.Admission.Short()) {
			continue
		}
		if out.Count == 0 { // the rest is counted once, for both the estimate and the response
			if from != nil {
				if out.Count, err = s.cfg.Guard.CountFrom(ctx, piece, from); err != nil {
					return 0, err
				}
			}
			out.Count += keys
		}
		unread := min(out.Count, limit) - keys
		rest := unread * keyBytes
		planned = s.cfg.Admission.WithGuess(bytes, rest+rest/16)
		if !refused && (done || reserver.Try(planned, bytes)) {
			continue
		}
		if s.cfg.Admission.FitsPool(int64(bytes) + rest) {
			return planned, nil
		}
		out.Release()
		*out = wire.Response{}
		reserver.Release()
		return s.measureRest(ctx, piece, from, unread, bytes)
	}
	s.noteKeyBytes(keys, keyBytes)
	out.Prefix = out.Header.RangePrefix(from != nil, out.Count)
	return 0, nil
}

// measureRest adds the size of a range's remaining keys, which begin at from, to the bytes that precede them. It keeps
// none of the values, and stops as soon as the sum is too large for this member. It also stops when the values have
// become so small that the range is likely to fit, and then estimates the rest.
func (s *Server) measureRest(ctx context.Context, q *pb.RangeRequest, from []byte, keys int64, bytes int) (int, error) {
	for from != nil && keys > 0 && !s.cfg.Admission.ExceedsMemory(bytes) {
		chunk, err := s.cfg.Guard.RangeChunk(ctx, q, from, min(keys, pieceKeysMax))
		if err != nil {
			return 0, err
		}
		from, keys, bytes = chunk.Next, keys-chunk.Keys, bytes+chunk.Result.Body.Len()
		rest := keys * int64(chunk.Result.Body.Len()) / max(chunk.Keys, 1)
		upstream.Release(chunk.Result)
		if s.cfg.Admission.FitsPool(int64(bytes) + rest) {
			return s.cfg.Admission.WithGuess(bytes, rest+rest/16), nil
		}
	}
	return bytes, nil
}

// noteKeyBytes moves the guess for a key with its value towards the mean of a response with so many keys.
func (s *Server) noteKeyBytes(keys, mean int64) {
	if old := s.keyBytes.Load(); keys >= pieceKeysMin {
		s.keyBytes.Store(old + (mean-old)/4) // losing an update to another call does no harm
	}
}

// readWhole answers a read whose size is known only afterwards. It waits for memory at most once.
func (s *Server) readWhole(ctx context.Context, read func() (*proto.Result, error)) (*wire.Response, error) {
	reserver := s.cfg.Admission.Reserver(ctx, admission.Response)
	defer reserver.Release()
	result, err := read()
	if err == nil && !reserver.Try(result.Body.Len(), result.Body.Len()) {
		needed := result.Body.Len()
		upstream.Release(result)
		if err := reserver.Reserve(ctx, needed); err != nil {
			return nil, err
		}
		result, err = read()
	}
	if err != nil {
		return nil, err
	}
	out := s.response(result)
	out.Reservation = reserver.Take(out.Len())
	return out, nil
}
