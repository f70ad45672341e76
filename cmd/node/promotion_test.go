package node

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"troupe/authactor"
	"troupe/cmd/node/internal/forward"
	"troupe/proto"
	"troupe/raftactor"
	"troupe/raftactor/transport/peerapi"
)

// After a lost response, "not a learner" may be the result of this very promotion.
func TestForwardPromotion_ALostResponseIsNotARefusal(t *testing.T) {
	var calls atomic.Int32
	leader := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if calls.Add(1) == 1 {
			panic(http.ErrAbortHandler)
		}
		http.Error(w, raftactor.ErrMemberNotLearner.Error(), http.StatusPreconditionFailed)
	}))
	defer leader.Close()
	members := &proto.Membership{Members: []proto.Member{{ID: 2, PeerURLs: []string{leader.URL}}}}
	r := leaderRaft{peers: peerapi.NewClient(leader.Client()), forwarder: forward.New(forward.Config{
		Calls:      new(atomic.Int64),
		Status:     func() *proto.RaftStatus { return &proto.RaftStatus{Member: 1, Leader: 2} },
		Membership: func() *proto.Membership { return members }, Timeout: time.Minute, CallsMax: 1,
		WhileLeader: sameLeader,
	})}
	r.policy = func() *authactor.Policy { return nil }
	for _, want := range []error{raftactor.ErrTimeout, raftactor.ErrMemberNotLearner} {
		if _, err := r.forwardPromotion(t.Context(), proto.Member{ID: 3}); !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
}

func sameLeader(ctx context.Context, _ proto.MemberID) (context.Context, context.CancelFunc) {
	return context.WithCancel(ctx)
}
