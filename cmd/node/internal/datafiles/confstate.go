package datafiles

import (
	"errors"
	"fmt"

	"troupe/cmd/internal/walmatch"
	"troupe/raftactor"
	"troupe/raftactor/disk"
	"troupe/storeactor"
)

// database describes the open database.
func (f *Files) database() raftactor.DatabaseState {
	return raftactor.DatabaseState{Index: f.Restored.Index, Term: f.Restored.Term, Membership: f.Restored.Membership}
}

// correctConfStates rewrites the copies of raft's configuration that contradict the members bucket. etcdutl's restore
// leaves the old cluster's in the database, and earlier releases copied that into their snapshots. It needs no quorum.
// troupe itself reads none of the copies, so a full disk only postpones the correction.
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
