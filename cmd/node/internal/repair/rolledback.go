package repair

import (
	"fmt"
	"path/filepath"

	"troupe/cmd/node/internal/config"
	"troupe/cmd/node/internal/datafiles"
	"troupe/proto"
	"troupe/raftactor"
	"troupe/raftactor/disk"
)

// rolledBackName is the name of a marker file for a WAL that has lost acknowledged entries, such as a WAL from an old
// copy of the disk. Only a leader can detect that loss, so without the marker the next start would find nothing wrong.
// The marker is in the WAL directory and contains the member's ID, so that it does not apply to another member's WAL.
const rolledBackName = ".rolled-back"

func (d Dir) rolledBackPath() string { return filepath.Join(config.WalDirOf(d.Config), rolledBackName) }

// MarkRolledBack records that the WAL of the member id has lost acknowledged entries, so that CheckRolledBack fails at
// the next start.
func (d Dir) MarkRolledBack(id proto.MemberID) error {
	return datafiles.WriteSmall(d.Disk, d.rolledBackPath(), []byte(id.String()))
}

// CheckRolledBack returns raftactor.ErrDataRolledBack if MarkRolledBack has marked the WAL of the member id. In three
// cases it removes the marker instead:
//
//   - The marker has the ID of another member.
//   - Repairs are disabled. Such a start counts as the operator's decision to use the data as it is.
//   - replaced is true, which means that other files are known to have replaced the marked ones. The ID alone does not
//     show that, because a restore can produce the same member ID again.
func (d Dir) CheckRolledBack(id proto.MemberID, replaced bool) error {
	marked, err := datafiles.ReadSmall(d.Disk, d.rolledBackPath())
	if err != nil || marked == nil {
		return err
	}
	if string(marked) == id.String() && Enabled(d.Config) && !replaced {
		return fmt.Errorf("%w: a leader has found that the WAL in %s lacks entries. If the newer files are back, remove %s",
			raftactor.ErrDataRolledBack, config.WalDirOf(d.Config), d.rolledBackPath())
	}
	if err := d.Disk.Remove(d.rolledBackPath()); err != nil {
		return err
	}
	return d.Disk.SyncDir(config.WalDirOf(d.Config), disk.CreateDir)
}
