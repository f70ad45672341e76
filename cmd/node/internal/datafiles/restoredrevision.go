package datafiles

import (
	"errors"
	"path/filepath"
	"strconv"

	"troupe/cmd/internal/walmatch"
	"troupe/cmd/node/internal/config"
	"troupe/raftactor"
)

// The file member/restored-revision detects a database and a WAL that come from different restores.
//
// All restores with the same number of members leave their databases at the same raft index. Suppose that an operator
// copies a newly restored database next to a used WAL that began with an earlier restore. The indexes match, so the
// member would replay the old entries on top of different data. Indexes alone cannot reject this pair, because a
// restored member that crashes before its first database commit has files that look the same, and that member must be
// able to start.
//
// So the file holds the revision of the restored database with which the WAL began. It holds 0 if another program or
// release has run on the restored files first.

func restoredRevisionPath(cfg *config.Config) string {
	return filepath.Join(config.DataDir(cfg), "member", "restored-revision")
}

// FromRestore reports whether the WAL still begins at the snapshot that a restore wrote, which has term 1.
func (f *Files) FromRestore() bool {
	return f.Recovered != nil && f.Recovered.Start.Index > 0 && f.Recovered.Start.Term == 1
}

// JustRestored reports whether the database and the WAL are unchanged since a restore wrote them.
func (f *Files) JustRestored() bool {
	return f.Recovered != nil && walmatch.JustRestored(f.database()) && walmatch.Unused(f.Recovered)
}

// FollowedNoLeader reports whether the files come from a restore and the member has not followed a leader since. Unlike
// JustRestored, it allows for elections in which the member has voted for itself, as happens without pre-vote.
func (f *Files) FollowedNoLeader() bool {
	wal := f.Recovered
	return f.JustRestored() ||
		f.FromRestore() && wal.Last() == wal.Start.Index && wal.HardState.GetVote() == uint64(f.Meta.Member)
}

// WasRestored reports whether the files come from a restore, however long ago. After a later raft snapshot the WAL does
// not show that, so WasRestored also checks for the file member/restored-revision.
func (f *Files) WasRestored() bool {
	return f.FromRestore() || f.restoredRevision != nil && f.Recovered != nil && f.Recovered.Start.Index > 0
}

// NoteRestoredRevision reads member/restored-revision, which holds the revision of the restored database with which the
// WAL began, and writes that file if needed after a restore. It is called before raft starts. A failure is only logged,
// and does not keep the member from serving.
func (f *Files) NoteRestoredRevision(cfg *config.Config, seams Seams) {
	earlier, err := ReadSmall(seams.Disk, restoredRevisionPath(cfg))
	f.restoredRevision = earlier
	if !f.FromRestore() {
		return
	}
	note := "0"
	if walmatch.JustRestored(f.database()) {
		note = f.revisionText()
	}
	if earlier == nil || walmatch.Unused(f.Recovered) && string(earlier) != note {
		f.restoredRevision = []byte(note)
		if err == nil {
			err = WriteSmall(seams.Disk, restoredRevisionPath(cfg), f.restoredRevision)
		}
	}
	if err != nil {
		seams.Log.Warn().Err(err).Msg("could not record the revision of the restored database")
	}
}

// checkRestoredRevision returns an error if the database has just been restored, but the WAL has already been used with
// the database of a different restore.
func (f *Files) checkRestoredRevision(cfg *config.Config, seams Seams, wal *raftactor.Recovered) error {
	if !walmatch.JustRestored(f.database()) || walmatch.Unused(wal) {
		return nil
	}
	noted, err := ReadSmall(seams.Disk, restoredRevisionPath(cfg))
	if err != nil || noted == nil || string(noted) == f.revisionText() {
		return err
	}
	return errors.New("the database was restored from a backup, but the WAL continues an earlier restore")
}

func (f *Files) revisionText() string {
	return strconv.FormatInt(int64(f.Restored.Revision()), 10)
}
