package datafiles

import (
	"errors"
	"fmt"

	"troupe/cmd/internal/walmatch"
	"troupe/raftactor"
	"troupe/raftactor/disk"
	"troupe/storeactor"
)

// database returns the applied index, the term and the membership of the open database.
func (f *Files) database() raftactor.DatabaseState {
	return raftactor.DatabaseState{Index: f.Restored.Index, Term: f.Restored.Term, Membership: f.Restored.Membership}
}

// correctConfStates rewrites the stored copies of raft's ConfState if they contradict the database's members bucket.
// There is one copy in the database and one in the last raft snapshot. The copies can be wrong because `etcdutl
// snapshot restore` leaves the old cluster's ConfState in the database, and earlier troupe releases copied it into
// their snapshots.
//
// The correction is local and needs no quorum. Only etcd reads the copies, and troupe does not. So on a full disk the
// member starts anyway, and a later start makes the correction.
func (f *Files) correctConfStates(seams Seams) error {
	db := f.database()
	want := raftactor.ConfStateOf(db.Membership)
	if len(want.GetVoters()) == 0 || f.Recovered == nil {
		return nil
	}
	var err error
	if raftactor.SnapshotConfIsWrong(f.Recovered, db) && !walmatch.Overtaken(f.Recovered, db) {
		seams.Log.Warn().Uint64("snapshot-index", uint64(f.Recovered.Start.Index)).
			Msg("the last snapshot names other members than the database; replacing it")
		err = raftactor.SnapshotAtStart(seams.Disk, f.SnapDir, f.Log, f.Recovered, db)
	}
	if err == nil && !raftactor.SameMembers(f.Restored.ConfState, want) {
		err = f.Restored.Put(f.File, raftactor.ConfStateRecord(db.Membership))
	}
	if disk.Full(err) || errors.Is(err, storeactor.ErrDiskFull) {
		seams.Log.Warn().Err(err).Msg("the disk is too full to correct the recorded voters; free space and restart " +
			"before you run etcd on this data directory")
		return nil
	}
	if err != nil {
		return fmt.Errorf("correct the recorded voters: %w", err)
	}
	return nil
}
