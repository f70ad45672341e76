package cluster

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

func TestCountLags_AMemberThatAnswersReadsIsNotBehind(t *testing.T) {
	status := &pb.StatusResponse{RaftIndex: 5000, RaftAppliedIndex: 3000}
	learner := &pb.StatusResponse{RaftIndex: 3000, RaftAppliedIndex: 3000, IsLearner: true}
	members := []Member{
		{Status: status, Quorum: true},
		{Status: status, Quorum: true, FailsReads: true},
		{Status: status},
		{Status: learner, Quorum: true},
		{},
	}
	countLags(members)
	for i, want := range []int64{0, 2000, 2000, 2000, 0} {
		if members[i].Lag != want {
			t.Errorf("member %d lags by %d, want %d", i, members[i].Lag, want)
		}
	}
}
