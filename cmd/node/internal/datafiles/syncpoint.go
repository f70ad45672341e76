package datafiles

import (
	"errors"
	"path/filepath"

	"troupe/cmd/node/internal/config"
	"troupe/raftactor"
)

// recordSyncs makes the WAL record, in raftactor.SyncPointFile, how far it has been synced. A later start uses that
// file to distinguish the loss of synced records from a harmless torn write. With --unsafe-no-fsync, the file is
// deleted instead.
func (f *Files) recordSyncs(cfg *config.Config, seams Seams) {
	var err error
	if dir := dirOf(cfg, seams.Disk); dir.SeparateWAL() {
		// If the WAL was moved to --wal-dir, the file that records how far it was synced may remain in the default directory.
		// That file would make a later start without --wal-dir look like a corrupt WAL.
		err = seams.Disk.RemoveAll(filepath.Join(dir.DefaultWAL(), raftactor.SyncPointFile))
	}
	if cfg.UnsafeNoFsync {
		err = errors.Join(err, seams.Disk.RemoveAll(filepath.Join(config.WalDirOf(cfg), raftactor.SyncPointFile)))
	} else {
		err = errors.Join(err, f.Log.RecordSyncs())
	}
	if err != nil {
		seams.Log.Warn().Err(err).
			Msg("cannot record how far the WAL is synced; a start may take lost records for a torn write")
	}
}
