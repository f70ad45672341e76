package mvcc

import pb "go.etcd.io/etcd/api/v3/etcdserverpb"

// defragNoticeID marks a notice. It is "defrag" in ASCII.
const defragNoticeID = 0x646566726167

// DefragNotice returns the entry with which a member tells the others that it defragments or is about to. DefragNotices
// counts them. To etcd it is a request to list the alarms, whose member ID has no meaning: it changes nothing, needs
// no permission, and is accepted under any alarm.
func DefragNotice() *pb.InternalRaftRequest {
	return &pb.InternalRaftRequest{Alarm: &pb.AlarmRequest{Action: pb.AlarmRequest_GET, MemberID: defragNoticeID}}
}

// DefragNotices returns how many notices were applied since the start or the last installed snapshot.
func DefragNotices(s *State) uint64 { return s.defragNotices }
