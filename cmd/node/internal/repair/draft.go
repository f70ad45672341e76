package repair

import (
	"errors"
	"io/fs"
	"path/filepath"
	"slices"

	"troupe/cmd/node/internal/config"
	"troupe/cmd/node/internal/datafiles"
)

// The draft is the record under its temporary name, which writing the record takes over. Its existence says that the
// member may have asked to be replaced, so that a removal of its old ID is its own doing.

// probeName ends like the files that etcd and a start pass over, in case a crash leaves it behind.
const probeName = "probe.tmp"

func (d Dir) draftPath() string { return d.recordPath() + datafiles.DraftSuffix }

// Draft shows that the member can write, rename and remove files wherever a repair does.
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
