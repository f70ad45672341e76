package api

import (
	"context"
	"errors"
	"math"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/gateway/internal/admission"
	"troupe/gateway/internal/telemetry"
	"troupe/gateway/internal/upstream"
	"troupe/gateway/internal/wire"
	"troupe/proto"
)

// keyValueBytesMin is the fewest bytes that a key with its revisions takes in a response.
const keyValueBytesMin = 10

// errNoMemory aborts a read that must wait for memory and then start again.
var errNoMemory = errors.New("gateway: the read does not fit into memory now")

// readGrowing runs a read and returns its response. It reserves memory step by step while the store loads the values,
// because the finished response could exceed the process's memory. If a step does not fit, readGrowing waits for memory
// and starts the read again. several is true if the read may load many values, as a sorted range or a transaction does.
// The wait is then for more memory than the read has needed so far.
func (s *Server) readGrowing(ctx context.Context, several bool, read func(context.Context) (*proto.Result, error)) (
	*wire.Response, error) {
	return s.readHolding(ctx, several, func() {}, read)
}

// readHolding is like readGrowing, for a caller that also holds other memory. It calls letGo to release that memory
// before it waits. Calls that hold memory while they wait for more could deadlock.
func (s *Server) readHolding(ctx context.Context, several bool, letGo func(),
	read func(context.Context) (*proto.Result, error)) (*wire.Response, error) {
	reserver := s.cfg.Admission.Reserver(ctx, admission.Response)
	defer reserver.Release()
	needed := 0
	call := telemetry.CallOf(ctx)
	defer func() { call.Meter = nil }()
	call.Meter = func(loaded int) error {
		if reserver.Try(loaded, loaded) {
			return nil
		}
		needed = loaded
		if several {
			needed = s.cfg.Admission.WithGuess(loaded, math.MaxInt64)
		}
		return errNoMemory
	}
	for try := 0; ; try++ {
		result, err := read(call)
		switch {
		case err == nil && reserver.Try(result.Body.Len(), result.Body.Len()):
			out := s.response(result)
			out.Reservation = reserver.Take(out.Len())
			return out, nil
		case err == nil:
			needed = result.Body.Len()
			upstream.Release(result)
		case !errors.Is(err, errNoMemory):
			return nil, err
		}
		if try == gatherTriesMax {
			return nil, s.cfg.Admission.RefuseResponse(needed)
		}
		letGo()
		err = reserver.Reserve(ctx, needed)
		if err != nil {
			return nil, err
		}
	}
}

// writeReturningValues is like write, for a request whose response may contain many values. Once the write is applied,
// its response must be sent however little memory is left. So writeReturningValues waits for memory for the estimated
// size of the response before it proposes the write. Clients that do not read their responses then cannot pile up more
// of them.
func (s *Server) writeReturningValues(ctx context.Context, r *pb.InternalRaftRequest) (*wire.Response, error) {
	values, err := s.cfg.Guard.ValuesReturned(ctx, r)
	if err != nil {
		return nil, err
	}
	if values == 0 {
		return s.write(ctx, r)
	}
	reserver := s.cfg.Admission.Reserver(ctx, admission.Response)
	defer reserver.Release()
	err = reserver.Reserve(ctx, s.cfg.Admission.WithGuess(0, values*s.keyBytes.Load()))
	if err != nil {
		return nil, err
	}
	call := telemetry.CallOf(ctx)
	call.Reserver = &reserver
	result, err := s.cfg.Guard.Propose(call, r)
	call.Reserver = nil
	if err != nil {
		return nil, err
	}
	// A smaller mean shows that another branch of the transaction has run, so it says nothing about the size of keys.
	if mean := int64(result.Body.Len()) / values; mean >= keyValueBytesMin {
		s.noteKeyBytes(values, mean)
	}
	out := s.response(result)
	out.ChargeApplied(&reserver)
	return out, nil
}
