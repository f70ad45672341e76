package recovery

import (
	"math"
	"path"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
	"troupe/raftactor/disk"
	"troupe/raftactor/internal/membership"
	"troupe/raftactor/internal/wal"
)

// LastKnownMembers returns the membership that results from the conf changes in entries, committed or not. It starts
// from the members in db. If db has no members, it starts from the newest readable .snap file that has some, or else
// from an empty membership.
func LastKnownMembers(d disk.Disk, snapDir string, db membership.DatabaseState,
	entries []*raftpb.Entry) *proto.Membership {
	if db.Membership == nil || len(db.Membership.Members) == 0 {
		db = newestSnapState(d, snapDir)
	}
	return membersAtCommit(db.Membership, db.Index, &wal.Recovered{Entries: entries}, math.MaxUint64, math.MaxInt)
}

func newestSnapState(d disk.Disk, snapDir string) membership.DatabaseState {
	names, _ := wal.ListSnapFiles(d, snapDir) // after an error, no file counts as readable
	for _, name := range names {
		snapshot, err := wal.ReadSnapFile(d, path.Join(snapDir, name))
		if err != nil {
			continue
		}
		m, _, err := membership.DecodeV2Store(snapshot.GetData())
		if err == nil && len(m.Members) > 0 {
			return membership.DatabaseState{Index: proto.Index(snapshot.GetMetadata().GetIndex()), Membership: m}
		}
	}
	return membership.DatabaseState{Membership: &proto.Membership{}}
}
