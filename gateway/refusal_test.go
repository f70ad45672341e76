package gateway

import (
	"net/http"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc/codes"

	"troupe/gateway/internal/admission"
	"troupe/proto"
	"troupe/raftactor"
)

const timedOut = "etcdserver: request timed out"

// refuseProposal makes the nth proposal from now fail.
func (e lineEdge) refuseProposal(n int) {
	e.room.set(func() {
		e.room.proposeFn = func(r *pb.InternalRaftRequest) (*proto.Result, error) {
			if n--; n == 0 {
				return nil, raftactor.ErrTooManyRequests
			}
			return e.room.lineEntry(r)
		}
	})
}

func TestRefusal_ALockThatLeavesItsKeyBehindIsNotRefused(t *testing.T) {
	for want, stays := range map[string]bool{tooManyRequests: false, timedOut: true} {
		e := newLineEdge(t, func(*Server) {})
		e.hold(t, 1)
		waiting := e.lock(within(t), 2)
		watch := e.watched(t)
		e.room.set(func() { e.room.readErr = raftactor.ErrTooManyRequests })
		if stays {
			e.refuseProposal(1)
		}
		watch.frames <- deletion
		wantStatus(t, <-waiting, codes.Unknown, want)
		if !stays && e.has("l/2") {
			t.Errorf("after %q the key exists", want)
		}
		eventually(t, "the withdrawal is repeated", func() bool { return !e.has("l/2") })
	}
}

// The value makes this call too large for the memory of cleanups that outlive their handlers.
func TestRefusal_TheResponseWaitsForACleanupThatDoesNotFit(t *testing.T) {
	e := newLineEdge(t, func(*Server) {})
	e.hold(t, 1)
	ctx, done := within(t), make(chan error, 1)
	go func() {
		done <- e.invoke(ctx, "/v3electionpb.Election/Campaign",
			&proto.CampaignRequest{Name: []byte("l"), Lease: 2, Value: make([]byte, 1400<<10)})
	}()
	watch := e.watched(t)
	e.refuseProposal(1)
	watch.frames <- WatchFrame{Canceled: true, CancelReason: "not for you"}
	wantStatus(t, <-done, codes.Unknown, "not for you")
	if e.has("l/2") {
		t.Error("the answer came before the repeated withdrawal")
	}
}

func TestRefusal_ACampaignLeavesAnEarlierCandidacyAlone(t *testing.T) {
	e := newLineEdge(t, func(*Server) {})
	e.hold(t, 1)
	e.lock(within(t), 2)
	e.watched(t)
	e.refuseProposal(1) // the join
	err := e.invoke(within(t), "/v3electionpb.Election/Campaign",
		&proto.CampaignRequest{Name: []byte("l"), Lease: 2, Value: []byte("new")})
	wantStatus(t, err, codes.Unknown, tooManyRequests)
	if !e.has("l/2") {
		t.Error("the refused call deleted the key")
	}
	e.refuseProposal(2) // the change of the value, after the join has rewritten the key
	err = e.invoke(within(t), "/v3electionpb.Election/Campaign",
		&proto.CampaignRequest{Name: []byte("l"), Lease: 2, Value: []byte("new")})
	wantStatus(t, err, codes.Unknown, "etcdserver: request timed out")
}

func TestRefusal_ACampaignThatChangedItsValueIsNotRefused(t *testing.T) {
	e := newLineEdge(t, func(*Server) {})
	e.hold(t, 1)
	e.lock(within(t), 2)
	e.watched(t)
	e.room.set(func() {
		e.room.txnFn = func(*pb.TxnRequest) (*proto.Result, error) { return nil, ErrTooManyAnswers }
	})
	err := e.invoke(within(t), "/v3electionpb.Election/Campaign",
		&proto.CampaignRequest{Name: []byte("l"), Lease: 2, Value: []byte("new")})
	wantStatus(t, err, codes.Unknown, timedOut)
}

// The body of this response is below the size from which responses are counted; with its header it is above.
func TestRefusal_AnAppliedJSONWriteIsAnsweredWhenThePoolIsFull(t *testing.T) {
	e := newReadyEdge(t, smallMemory)
	e.room.set(func() {
		e.room.proposeFn = func(*pb.InternalRaftRequest) (*proto.Result, error) {
			takeAllMemory(e)
			previous := &mvccpb.KeyValue{Key: []byte("k"), Value: make([]byte, admission.CountedBytesMin-12)}
			return e.room.result(&pb.PutResponse{PrevKv: previous}), nil
		}
	})
	wantJSON(t, e, "/v3/kv/put", `{"key":"aw==","prev_kv":true}`, http.StatusOK, `"prev_kv"`)
}
