package limits

import (
	"testing"

	pb "google.golang.org/protobuf/proto"

	"troupe/raftactor/internal/fixture"
)

// What clients may have pending, and what the member proposes itself, never makes raft refuse: it would refuse both.
func TestLimits_RaftTakesWhatIsAdmitted(t *testing.T) {
	if (Bytes{}).Uncommitted() <
		ProposalsPendingBytesMax+ProposalsOwnBytesMax+CommittedBytesMax+MaxRequestBytesDefault {
		t.Error("clients can fill raft's own bound")
	}
	if InboxOwnControlMax+InboxPeerControlMax > InboxControlMessagesMax/2 {
		t.Error("completions may find no room")
	}
	if n := pb.Size(fixture.RevokeRequest(1<<63-1)) + MessageOverheadBytes; n*ProposalsOwnMax > ProposalsOwnBytesMax {
		t.Errorf("the ends of leases take %d bytes each", n)
	}
}

func TestLiveMemory_OverridesTheConfiguredBounds(t *testing.T) {
	b := NewBytes(Memory{Proposals: 1, Log: 10, Backlog: 40}, 0)
	b.Live = new(LiveMemory)
	for _, c := range []struct {
		set          Memory
		log, backlog uint64
	}{
		{Memory{}, 10, 40},
		{Memory{Proposals: 9, Log: 2, Backlog: 20}, 2, 20},
		{Memory{Log: 64, Backlog: 256}, 64, 256},
		{Memory{Log: 64, Backlog: 20}, 10, 20},
		{Memory{Log: -1, Backlog: -1}, 10, 40},
	} {
		b.Live.Set(c.set)
		if b.LogBytes() != c.log || b.BacklogBytes() != c.backlog || b.Pending() != int(max(c.set.Proposals, 1)) {
			t.Errorf("%+v: log %d, backlog %d, proposals %d", c.set, b.LogBytes(), b.BacklogBytes(), b.Pending())
		}
	}
}
