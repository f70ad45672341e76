package datafiles

import (
	"errors"
	"path/filepath"
	"strconv"

	"troupe/cmd/internal/walmatch"
	"troupe/cmd/node/internal/config"
	"troupe/raftactor"
)

// Every restore leaves its database at the same index. So if an operator copies a newly restored database beside a WAL
// that began with an earlier restore, the two seem to fit, and the member would replay old entries over other data. A
// crash before the first checkpoint leaves just such a pair, which must start.
//
// The file member/restored-revision tells them apart. It holds the revision of the database that the WAL began with, or
// 0 if another program or release has run on them first.

func restoredRevisionPath(cfg *config.Config) string {
	return filepath.Join(config.DataDir(cfg), "member", "restored-revision")
}

// FromRestore reports whether the WAL still starts where a restore has left it.
func (f *Files) FromRestore() bool {
	return f.Recovered != nil && f.Recovered.Start.Index > 0 && f.Recovered.Start.Term == 1
}

// JustRestored reports whether the files are as a restore has left them.
func (f *Files) JustRestored() bool {
	return f.Recovered != nil && walmatch.JustRestored(f.database()) && walmatch.Unused(f.Recovered)
}

// FollowedNoLeader reports whether the files are as a restore has left them, apart from elections in which the member
// has stood itself, as it does without pre-vote.
func (f *Files) FollowedNoLeader() bool {
	wal := f.Recovered
	return f.JustRestored() ||
		f.FromRestore() && wal.Last() == wal.Start.Index && wal.HardState.GetVote() == uint64(f.Meta.Member)
}

// WasRestored reports whether the files come from a restore, however long ago. A raft snapshot hides that in the WAL.
func (f *Files) WasRestored() bool {
	return f.FromRestore() || f.restoredRevision != nil && f.Recovered != nil && f.Recovered.Start.Index > 0
}

// NoteRestoredRevision runs before raft starts. A member that cannot write the note serves all the same.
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

// checkRestoredRevision refuses a database that has just been restored, beside a WAL that has been used with another.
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
