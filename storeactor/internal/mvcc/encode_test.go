package mvcc

import (
	"bytes"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	gproto "google.golang.org/protobuf/proto"

	"troupe/proto"
	"troupe/storeactor/internal/codec"
	"troupe/storeactor/internal/storetest"
)

// TestAnswers_RoundTripThroughTheOfficialTypes reads the answers that no random test covers; decode compares the
// bytes.
func TestAnswers_RoundTripThroughTheOfficialTypes(t *testing.T) {
	r := newRig(t)
	grant := &pb.LeaseGrantResponse{}
	storetest.Decode(t, r.must(&pb.InternalRaftRequest{LeaseGrant: &pb.LeaseGrantRequest{ID: 7, TTL: 60}}), grant)
	if grant.ID != 7 || grant.TTL != 60 {
		t.Error(grant)
	}
	status := &pb.AuthStatusResponse{}
	storetest.Decode(t, r.must(&pb.InternalRaftRequest{AuthStatus: &pb.AuthStatusRequest{}}), status)
	if status.Enabled || status.AuthRevision != 1 {
		t.Error(status)
	}
	raise := &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, MemberID: 1 << 63, Alarm: pb.AlarmType_NOSPACE}
	alarms := &pb.AlarmResponse{}
	storetest.Decode(t, r.must(&pb.InternalRaftRequest{Alarm: raise}), alarms)
	if len(alarms.Alarms) != 1 || alarms.Alarms[0].MemberID != 1<<63 || alarms.Alarms[0].Alarm != pb.AlarmType_NOSPACE {
		t.Error(alarms)
	}
	if key := codec.AlarmRecord(r.m.alarms[0]); true {
		want, _ := gproto.Marshal(alarms.Alarms[0])
		if !bytes.Equal(key, want) {
			t.Errorf("alarm record %x, want %x", key, want)
		}
	}
	record, _ := gproto.Marshal(&proto.LeaseRecord{})
	if got := codec.LeaseRecord(proto.Lease{}); !bytes.Equal(got, record) {
		t.Errorf("lease record %x", got)
	}
}
