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
