package raftactor

import (
	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
	"troupe/raftactor/internal/applyactor"
	"troupe/raftactor/internal/logentry"
	"troupe/raftactor/internal/membership"
	"troupe/raftactor/internal/recovery"
)

// DatabaseState is the index, term and membership of the last entry that a copy of the database includes.
type DatabaseState = membership.DatabaseState

// ConfStateOf returns the voters and learners of a membership, sorted by id.
func ConfStateOf(m *proto.Membership) *raftpb.ConfState { return membership.ConfStateOf(m) }

// ConfStateRecord returns the write that stores raft's ConfState for a membership in the database.
func ConfStateRecord(m *proto.Membership) proto.BucketWrite { return membership.ConfStateRecord(m) }

// CountRequests returns how many of the entries can change keys, leases, users or alarms.
func CountRequests(entries []*raftpb.Entry) int { return logentry.CountRequests(entries) }

// ReplayForRestore converts consecutive entries into batches and passes each to apply. It is for a restore, after which
// the database gets new members. version is the version of this program. apply must return only after its batch has
// been applied and published.
func ReplayForRestore(entries []*raftpb.Entry, m *proto.Membership, version string,
	apply func(*proto.Batch) error) error {
	return applyactor.ReplayForRestore(entries, m, version, apply)
}

// ReplayEntry is ReplayForRestore for one entry. It returns the entry's command and the membership after it.
func ReplayEntry(e *raftpb.Entry, m *proto.Membership, version string) (proto.Command, *proto.Membership, error) {
	return applyactor.ReplayEntry(e, m, version)
}

// SameMembers reports whether two ConfStates have the same voters and learners. nil counts as an empty ConfState.
func SameMembers(a, b *raftpb.ConfState) bool { return recovery.SameMembers(a, b) }

// SnapshotConfIsWrong reports whether the WAL's last snapshot record contradicts the members of the database.
func SnapshotConfIsWrong(r *Recovered, db DatabaseState) bool {
	return recovery.SnapshotConfIsWrong(r, db)
}

// CheckOldEtcd returns an error for a data directory of etcd 3.5 or older in two cases. Either the directory's v2 store
// has different members than db, or the v2 store has keys that troupe would lose. A key does not count if an earlier
// release of troupe has already served from the directory despite that key.
func CheckOldEtcd(d Disk, snapDir string, r *Recovered, db DatabaseState) error {
	return recovery.CheckOldEtcd(d, snapDir, r, db)
}

// SnapshotAtStart writes a raft snapshot at the database's index, and updates r. That index must lie within the WAL.
// Call it only before the actors start.
func SnapshotAtStart(d Disk, snapDir string, l *Log, r *Recovered, db DatabaseState) error {
	return recovery.SnapshotAtStart(d, snapDir, l, r, db)
}

// SoleVoter reports whether the WAL's member is the only voter, and no uncommitted entry can have changed that.
func SoleVoter(r *Recovered, db DatabaseState) (bool, error) { return recovery.SoleVoter(r, db) }

// LatestMembers returns the members after all changes in the WAL, committed or not.
func LatestMembers(r *Recovered, db DatabaseState) *proto.Membership {
	return recovery.LatestMembers(r, db)
}

// ForceAlone makes this member the only member of its cluster, as etcd's --force-new-cluster does, and updates r. It
// returns the removed members, which must never run again. The entries up to the index keep are preserved even if they
// are not committed, unless they would leave this member removed or a learner.
func ForceAlone(l *Log, r *Recovered, applied, keep proto.Index, m *proto.Membership) ([]proto.MemberID, error) {
	recovery.KeepThrough(r, keep, applied, m)
	return recovery.ForceAlone(l, r, applied, m)
}

// CreateRestoredLog writes the WAL and the .snap file of a member that is restored from a backup. It returns the
// snapshot record of those files, and the writes that store the new membership in the database. members must not be
// empty.
func CreateRestoredLog(d Disk, walDir, snapDir string, meta LogMeta, members []proto.Member) (SnapshotRecord,
	[]proto.BucketWrite, error) {
	return recovery.CreateRestoredLog(d, walDir, snapDir, meta, members)
}

// ValidateRequest refuses a request that a member could fail to decode. The error wraps ErrInvalidRequest.
func ValidateRequest(r *etcdserverpb.InternalRaftRequest) error { return logentry.ValidateRequest(r) }
