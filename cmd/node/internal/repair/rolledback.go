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

// rolledBackName marks a WAL that has lost acknowledged entries. Only a leader can tell that, so the next start would
// find nothing wrong. The file lies beside the WAL and names its member, so that it condemns no other WAL.
const rolledBackName = ".rolled-back"

func (d Dir) rolledBackPath() string { return filepath.Join(config.WalDirOf(d.Config), rolledBackName) }

// MarkRolledBack makes the next CheckRolledBack fail.
func (d Dir) MarkRolledBack(id proto.MemberID) error {
	return datafiles.WriteSmall(d.Disk, d.rolledBackPath(), []byte(id.String()))
}

// CheckRolledBack returns raftactor.ErrDataRolledBack if the member's WAL is marked. A start with repairs disabled is
// the operator's decision to use the data, and removes the mark. So does one on files that are known to have replaced
// the marked ones: a restore can repeat the member's ID.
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
