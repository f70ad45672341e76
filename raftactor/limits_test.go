package raftactor

import (
	"testing"

	pb "google.golang.org/protobuf/proto"

	"troupe/raftactor/internal/fixture"
)

// What clients may have pending, and what the member proposes itself, never makes raft refuse: it would refuse both.
func TestLimits_RaftTakesWhatIsAdmitted(t *testing.T) {
	if (byteLimits{}).uncommitted() <
		proposalsPendingBytesMax+proposalsOwnBytesMax+committedBytesMax+maxRequestBytesDefault {
		t.Error("clients can fill raft's own bound")
	}
	if inboxOwnControlMax+inboxPeerControlMax > inboxControlMessagesMax/2 {
		t.Error("completions may find no room")
	}
	if n := pb.Size(fixture.RevokeRequest(1<<63-1)) + messageOverheadBytes; n*proposalsOwnMax > proposalsOwnBytesMax {
		t.Errorf("the ends of leases take %d bytes each", n)
	}
}
