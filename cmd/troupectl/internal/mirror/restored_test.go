package mirror

import (
	"context"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"

	"troupe/cmd/troupectl/internal/cli"
)

// oneKey is a source that answers every read with one pair, or none.
type oneKey struct {
	pb.KVClient
	revision int64
	pair     *mvccpb.KeyValue
	// ofHistory fails the reads at a revision.
	ofHistory error
}

func (s oneKey) Range(_ context.Context, r *pb.RangeRequest, _ ...grpc.CallOption) (*pb.RangeResponse, error) {
	if r.Revision != 0 && s.ofHistory != nil {
		return nil, s.ofHistory
	}
	response := &pb.RangeResponse{Header: &pb.ResponseHeader{ClusterId: 1, Revision: s.revision}}
	if s.pair != nil {
		response.Kvs = append(response.Kvs, s.pair)
	}
	return response, nil
}

// statusOf is a source at a point of its log. With the index 0 it refuses to tell.
type statusOf struct {
	pb.MaintenanceClient
	logPoint
}

func (s statusOf) Status(context.Context, *pb.StatusRequest, ...grpc.CallOption) (*pb.StatusResponse, error) {
	if s.Index == 0 {
		return nil, rpctypes.ErrGRPCPermissionDenied
	}
	return &pb.StatusResponse{Header: &pb.ResponseHeader{Revision: s.Revision}, RaftAppliedIndex: uint64(s.Index)}, nil
}

func putAt(revision int64, value string) *mvccpb.KeyValue {
	return &mvccpb.KeyValue{Key: []byte("k"), Value: []byte(value), ModRevision: revision}
}

func TestOnlyEvidenceStopsTheMirror(t *testing.T) {
	const goesOn, waits, stops = "goes on", "waits", "stops"
	known := putAt(10, "v")
	gone := rpctypes.ErrGRPCCompacted
	for name, c := range map[string]struct {
		revision  int64
		pair      *mvccpb.KeyValue
		ofHistory error
		want      string
	}{
		"the same put":              {20, known, nil, goesOn},
		"another value":             {20, putAt(10, "w"), nil, stops},
		"an older put":              {20, putAt(9, "v"), nil, stops},
		"no key":                    {20, nil, nil, stops},
		"a lower revision":          {9, nil, rpctypes.ErrGRPCFutureRev, stops},
		"compacted":                 {20, known, gone, goesOn},
		"compacted and overwritten": {20, putAt(11, "w"), gone, goesOn},
		"compacted and deleted":     {20, nil, gone, goesOn},
		"compacted and older":       {20, putAt(9, "w"), gone, stops},
		"a bump":                    {10 + bumpMin, known, gone, stops},
		"less than a bump":          {9 + bumpMin, nil, gone, goesOn},
		"a jump with history":       {10 + bumpMin, known, nil, goesOn},
		"a jump and a timeout":      {10 + bumpMin, nil, rpctypes.ErrGRPCTimeout, waits},
		"a timeout":                 {20, nil, rpctypes.ErrGRPCTimeout, waits},
		"a future revision":         {20, nil, rpctypes.ErrGRPCFutureRev, waits},
		"a refusal":                 {20, nil, rpctypes.ErrGRPCPermissionDenied, goesOn},
	} {
		kv := oneKey{revision: c.revision, pair: c.pair, ofHistory: c.ofHistory}
		m := mirror{source: &cluster{env: &cli.Env{}, kv: kv, maintenance: statusOf{}, id: 1, revision: 10}}
		m.notePut(known, 10)
		err := m.verifySource(t.Context())
		outcomes := map[string]bool{goesOn: err == nil, waits: err != nil && transient(err), stops: stopped(err)}
		if !outcomes[c.want] {
			t.Errorf("%s: want that it %s, got %v", name, c.want, err)
		}
	}
}

func TestARevisionThatOutrunsTheLogShowsARestore(t *testing.T) {
	const million = 1_000_000
	for name, c := range map[string]struct {
		now       logPoint
		ofHistory error
		stops     bool
	}{
		"a small bump":            {logPoint{100 + million, 5}, rpctypes.ErrGRPCCompacted, true},
		"a bump, and many writes": {logPoint{100 + 2*million, million}, rpctypes.ErrGRPCCompacted, true},
		"many writes":             {logPoint{100 + million, 150 + million}, rpctypes.ErrGRPCCompacted, false},
		"a billion writes":        {logPoint{100 + 2*bumpMin, 150 + 2*bumpMin}, rpctypes.ErrGRPCCompacted, false},
		"a restore with history":  {logPoint{100 + million, 5}, nil, false},
	} {
		kv := oneKey{revision: c.now.Revision, ofHistory: c.ofHistory}
		source := &cluster{kv: kv, maintenance: statusOf{logPoint: c.now}, id: 1, revision: 100}
		m := mirror{source: source, log: logPoint{100, 150}}
		if err := m.pollSource(t.Context()); stopped(err) != c.stops || !c.stops && (err != nil || m.log != c.now) {
			t.Errorf("%s: %v, and the log is at %v", name, err, m.log)
		}
	}
}

func TestAPutThatItsOwnRevisionDeletesIsNoEvidence(t *testing.T) {
	events := []*mvccpb.Event{
		{Kv: putAt(2, "readable")}, {Kv: putAt(3, "never readable")}, {Kv: putAt(3, ""), Type: mvccpb.Event_DELETE},
	}
	if got := newestPut(events); got != events[0].Kv {
		t.Errorf("got %v", got)
	}
}
