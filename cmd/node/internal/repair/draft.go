package repair

import (
	"errors"
	"io/fs"
	"path/filepath"
	"slices"

	"troupe/cmd/node/internal/config"
	"troupe/cmd/node/internal/datafiles"
)

// The repair record is the file that tracks the steps of a repair. The draft is that record under its temporary name,
// member/repair.tmp. Writing the real record reuses and renames that file. A member writes the draft before it asks the
// cluster to replace it. So if the draft exists and the member's old ID has been removed from the cluster, the member
// assumes that its own request caused the removal.

// probeName is the name of the test file that Draft writes. It ends in .tmp, so that both etcd and troupe ignore the
// file if a crash leaves it behind.
const probeName = "probe.tmp"

func (d Dir) draftPath() string { return d.recordPath() + datafiles.DraftSuffix }

// Draft verifies that the member can write, rename and remove files in every directory that a repair changes. It then
// writes r, the record that tracks the steps of the repair, under the temporary name member/repair.tmp.
func (d Dir) Draft(r *Record) error {
	for _, dir := range []string{config.DataDir(d.Config), config.SnapDirOf(d.Config), config.WalDirOf(d.Config)} {
		probe := filepath.Join(dir, probeName)
		if err := datafiles.WriteSmall(d.Disk, probe, []byte(r.Damage)); err != nil {
			return err
		}
		if err := d.Disk.Remove(probe); err != nil {
			return err
		}
	}
	if err := datafiles.WriteDraft(d.Disk, d.recordPath(), r.encode()); err != nil {
		return err
	}
	return d.syncRecord()
}

func (d Dir) hasDraft() (bool, error) {
	names, err := d.Disk.List(filepath.Dir(d.draftPath()))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return slices.Contains(names, filepath.Base(d.draftPath())), err
}

// DropDraft removes the draft, if there is one.
func (d Dir) DropDraft() error {
	if exists, err := d.hasDraft(); err != nil || !exists {
		return err
	}
	if err := d.Disk.RemoveAll(d.draftPath()); err != nil {
		return err
	}
	return d.syncRecord()
}
