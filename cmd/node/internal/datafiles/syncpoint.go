package datafiles

import (
	"errors"
	"path/filepath"

	"troupe/cmd/node/internal/config"
	"troupe/raftactor"
)

// recordSyncs makes the WAL note how far it is durable, by which a later start tells lost records from a torn write.
func (f *Files) recordSyncs(cfg *config.Config, seams Seams) {
	var err error
	if dir := dirOf(cfg, seams.Disk); dir.SeparateWAL() {
		// Left by a WAL that was moved, it would make a start without --wal-dir look like damage.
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
