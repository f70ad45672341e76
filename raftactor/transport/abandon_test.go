package transport

import (
	"context"
	"io"
	"net/http"
	"slices"
	"sync/atomic"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/raftactor/internal/forwarding"
	"troupe/raftactor/transport/internal/codec"
)

// leavingCaller leaves after it has been asked so many times.
type leavingCaller struct{ stays atomic.Int32 }

func leavesAfter(questions int32) *leavingCaller {
	c := new(leavingCaller)
	c.stays.Store(questions)
	return c
}

func (c *leavingCaller) Err() error {
	if c.stays.Add(-1) < 0 {
		return context.Canceled
	}
	return nil
}

// oldAndOther is a proposal of two writes. Only the first has a caller.
func oldAndOther(caller forwarding.Caller) forwarding.Proposal {
	return forwarding.Proposal{Message: message(raftpb.MsgProp, 1, 2, []byte("old"), []byte("other")),
		Callers: []forwarding.Caller{caller, nil}}
}

func wantProposal(t *testing.T, got *raftpb.Message, values ...string) {
	t.Helper()
	want := message(raftpb.MsgProp, 1, 2)
	for _, value := range values {
		want.Entries = append(want.Entries, &raftpb.Entry{Data: []byte(value)})
	}
	if !slices.Equal(frames(got), frames(want)) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestStreamLeavesOutAnAbandonedWrite(t *testing.T) {
	t.Parallel()
	a, b := startPair(t)
	a.Forward(oldAndOther(leavesAfter(0)))
	wantProposal(t, b.received.wait(t, 1)[0], "other")
	wantProposal(t, a.returned.wait(t, 1)[0], "old")
}

// postsTo returns a member that knows a peer without streams. That peer answers no request until release is closed.
func postsTo(t *testing.T, posts *record[*raftpb.Message], release <-chan struct{}) *node {
	fake := fakePeer(t, func(w http.ResponseWriter, r *http.Request) {
		data, _ := io.ReadAll(r.Body) // a failure shows as a missing message
		m, err := codec.Unmarshal(data)
		if err != nil || r.Method != http.MethodPost {
			<-r.Context().Done()
			return
		}
		posts.add(m)
		select {
		case <-release:
			w.WriteHeader(http.StatusNoContent)
		case <-r.Context().Done():
		}
	})
	a := startNode(t, 1)
	a.know(fake)
	return a
}

func TestPipelineLeavesOutAWriteWhoseCallerLeftWhileItWaited(t *testing.T) {
	t.Parallel()
	var posts record[*raftpb.Message]
	release := make(chan struct{})
	a := postsTo(t, &posts, release)
	a.send(message(raftpb.MsgVote, 1, 2))
	posts.wait(t, 1)
	caller, leave := context.WithCancel(t.Context())
	a.Forward(oldAndOther(caller))
	leave()
	close(release)
	wantProposal(t, posts.wait(t, 2)[1], "other")
	wantProposal(t, a.returned.wait(t, 1)[0], "old")
}

func TestPipelineLeavesOutAWriteWhoseCallerLeftDuringTheDial(t *testing.T) {
	t.Parallel()
	var posts record[*raftpb.Message]
	release := make(chan struct{})
	close(release)
	a := postsTo(t, &posts, release)
	a.Forward(oldAndOther(leavesAfter(1)))
	wantProposal(t, a.returned.wait(t, 1)[0], "old")
	wantProposal(t, posts.wait(t, 1)[0], "other")
	if unreachable := a.unreachable.all(); len(unreachable) > 0 {
		t.Errorf("%v are unreachable", unreachable)
	}
}
