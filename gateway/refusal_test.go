package gateway

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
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
		if e.has("l/2") != stays {
			t.Errorf("after %q the key exists: %v", want, !stays)
		}
	}
}

func TestRefusal_ACampaignLeavesAnEarlierCandidacyAlone(t *testing.T) {
	e := newLineEdge(t, func(*Server) {})
	e.hold(t, 1)
	e.lock(within(t), 2)
	e.watched(t)
	e.refuseProposal(2) // the change of the value
	err := e.invoke(within(t), "/v3electionpb.Election/Campaign",
		&proto.CampaignRequest{Name: []byte("l"), Lease: 2, Value: []byte("new")})
	wantStatus(t, err, codes.Unknown, tooManyRequests)
	if !e.has("l/2") {
		t.Error("the refused call deleted the key")
	}
}

func TestRefusal_ACampaignThatChangedItsValueIsNotRefused(t *testing.T) {
	e := newLineEdge(t, func(*Server) {})
	e.hold(t, 1)
	e.room.set(func() {
		e.room.txnFn = func(*pb.TxnRequest) (*proto.Result, error) { return nil, ErrTooManyAnswers }
	})
	err := e.invoke(within(t), "/v3electionpb.Election/Campaign",
		&proto.CampaignRequest{Name: []byte("l"), Lease: 1, Value: []byte("new")})
	wantStatus(t, err, codes.Unknown, timedOut)
	if !e.has("l/1") {
		t.Error("the leader's key was deleted")
	}
}

// The body of this response is below the size from which responses are counted; with its header it is above.
func TestRefusal_AnAppliedJSONWriteIsAnsweredWhenTheBudgetIsFull(t *testing.T) {
	e := newReadyEdge(t, smallBudget)
	defer reserved(e.admission, 1<<20).Release()
	value := base64.StdEncoding.EncodeToString(make([]byte, admission.CountedBytesMin-20))
	for range 2 {
		body := fmt.Sprintf(`{"key":"aw==","value":%q,"prev_kv":true}`, value)
		r, err := httpClient.Post("http://"+e.addr+"/v3/kv/put", "application/json", strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		if _ = r.Body.Close(); r.StatusCode != http.StatusOK {
			t.Errorf("%s after %d applied puts", r.Status, len(e.room.proposed()))
		}
	}
}
