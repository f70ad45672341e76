package mvcc

import pb "go.etcd.io/etcd/api/v3/etcdserverpb"

// defragNoticeID is the member ID by which an alarm request is recognized as a DefragNotice. It is "defrag" in ASCII.
const defragNoticeID = 0x646566726167

// DefragNotice returns the raft request with which a member tells the other members that it is defragmenting, or is
// about to. DefragNotices counts these requests. To an etcd member, the notice is a request to list the alarms, in
// which the member ID has no meaning. Such a request changes nothing, needs no permission, and is accepted under any
// alarm.
func DefragNotice() *pb.InternalRaftRequest {
	return &pb.InternalRaftRequest{Alarm: &pb.AlarmRequest{Action: pb.AlarmRequest_GET, MemberID: defragNoticeID}}
}

// DefragNotices returns how many DefragNotice requests the store has applied since the member started, or since the
// store last installed a snapshot.
func DefragNotices(s *State) uint64 { return s.defragNotices }
