package nospace

import (
	"errors"
	"slices"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/proto"
)

func TestRaise_ProposesOneAlarmAtATimeAndNotesEach(t *testing.T) {
	var pending []func(error)
	var noted []proto.RequestID
	a := &Alarm{Member: 7, Note: func(id proto.RequestID) { noted = append(noted, id) },
		Propose: func(r *pb.InternalRaftRequest, done func(error)) {
			if r.Alarm.MemberID != 7 || r.Alarm.Alarm != pb.AlarmType_NOSPACE || r.Alarm.Action != pb.AlarmRequest_ACTIVATE {
				t.Errorf("proposed %v", r)
			}
			pending = append(pending, done)
			r.Header = &pb.RequestHeader{ID: uint64(len(pending))}
		}}
	a.Raise()
	a.Raise()
	pending[0](errors.New("lost"))
	a.Raise()
	a.Raise()
	if !slices.Equal(noted, []proto.RequestID{1, 2}) {
		t.Errorf("noted %v", noted)
	}
}
