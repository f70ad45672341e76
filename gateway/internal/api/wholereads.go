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

// keyValueBytesMin is the least that a key with its revisions takes in a response.
const keyValueBytesMin = 10

// errNoMemory ends a read that must wait for memory and start again.
var errNoMemory = errors.New("gateway: the read does not fit into memory now")

// readGrowing is readWhole for a read of values. It reserves memory as the store loads them. With several, as in a
// sorted range or a transaction, the finished response could be larger than the process.
func (s *Server) readGrowing(ctx context.Context, several bool, read func(context.Context) (*proto.Result, error)) (
	*wire.Response, error) {
	return s.readHolding(ctx, several, func() {}, read)
}

// readHolding is readGrowing for a caller that holds other memory. letGo releases that before a wait, because calls
// that hold while they wait could wait for each other.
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

// writeReturningValues is write for a request whose response may have many values. Once applied it must be answered,
// whatever memory is left. So it first waits for a guess of that size. Clients that do not read then cannot pile
// up more.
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
	if mean := int64(result.Body.Len()) / values; mean >= keyValueBytesMin { // otherwise another branch has run
		s.noteKeyBytes(values, mean)
	}
	out := s.response(result)
	out.ChargeApplied(&reserver)
	return out, nil
}
