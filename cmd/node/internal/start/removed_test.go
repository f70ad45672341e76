package start

import (
	"errors"
	"testing"
	"time"

	"troupe/cmd/internal/findings"
	"troupe/cmd/node/internal/config"
	"troupe/proto"
	"troupe/raftactor"
)

func TestCheckRemoved_YieldsToFilesThatHaveRemovedThePeer(t *testing.T) {
	stored := findings.List{}.With(RemovedBy(&config.Config{}, 0xa7), time.Now())
	for removed, want := range map[proto.MemberID]error{3: raftactor.ErrRemovedFromCluster, 0xa7: nil} {
		if err := checkRemoved(stored, &proto.Membership{Removed: []proto.MemberID{removed}}); !errors.Is(err, want) {
			t.Errorf("with %s removed: got %v, want %v", removed, err, want)
		}
	}
}
