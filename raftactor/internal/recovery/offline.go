package recovery

import (
	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
	"troupe/raftactor/disk"
	"troupe/raftactor/internal/membership"
	"troupe/raftactor/internal/wal"
)

// CreateRestoredLog writes the WAL and the .snap file of a member that is restored from a backup. The WAL holds the
// bootstrap entries of the new cluster, followed by a snapshot record that covers them. Members that join later
// therefore get a snapshot with the restored database. CreateRestoredLog returns the snapshot record, and the writes
// that store the new membership in the database. members must not be empty.
func CreateRestoredLog(d disk.Disk, walDir, snapDir string, meta wal.LogMeta,
	members []proto.Member) (wal.SnapshotRecord, []proto.BucketWrite, error) {
	cluster, index := &proto.Membership{Members: members}, uint64(len(members))
	start := wal.SnapshotRecord{Index: proto.Index(index), Term: 1, ConfState: membership.ConfStateOf(cluster)}
	db := membership.DatabaseState{Index: start.Index, Term: start.Term, Membership: cluster}
	err := wal.SaveSnapFile(d, snapDir, membership.SnapshotOf(db))
	if err != nil {
		return start, nil, err
	}
	hard := &raftpb.HardState{Term: new(uint64(1)), Vote: new(start.ConfState.Voters[0]), Commit: &index}
	err = wal.CreateRestored(d, walDir, meta, membership.BootstrapEntries(members), hard, start)
	writes := make([]proto.BucketWrite, len(members))
	for i := range members {
		writes[i] = membership.MemberWrite(cluster, members[i].ID)
	}
	return start, append(writes, membership.ConfStateRecord(cluster)), err
}

// CreateBootstrappedLog atomically writes the WAL of an initial member, with the bootstrap entries of its cluster.
func CreateBootstrappedLog(d disk.Disk, walDir string, meta wal.LogMeta, members []proto.Member) error {
	hard := &raftpb.HardState{Term: new(uint64(1)), Commit: new(uint64(len(members)))}
	return wal.CreateRestored(d, walDir, meta, membership.BootstrapEntries(members), hard, wal.SnapshotRecord{})
}
