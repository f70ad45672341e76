package repair

import (
	"errors"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"syscall"

	"troupe/cmd/internal/findings"
	"troupe/cmd/node/internal/config"
	"troupe/cmd/node/internal/datafiles"
	"troupe/raftactor/disk"
)

// Repair number N moves the corrupt files to damaged/N inside the data directory. That directory has the layout of a
// data directory, so that troupectl can read it.
//
// A repair moves single files and never a directory, because any directory may be a mount point or a symbolic link. A
// file on another file system cannot be renamed into damaged/N. It stays in its directory, and is renamed to
// .NAME.N.damaged.
var (
	numberedDir  = regexp.MustCompile(`^(\d{1,9})$`)
	numberedFile = regexp.MustCompile(`^\..*\.(\d{1,9})\.damaged$`)
)

// AsideDir returns the directory, DATA-DIR/damaged, in which repairs keep the corrupt files.
func (d Dir) AsideDir() string { return filepath.Join(config.DataDir(d.Config), "damaged") }

// Kept describes the corrupt files that earlier repairs have renamed and kept.
type Kept struct {
	// Repairs are the numbers of the repairs whose files still exist, in ascending order.
	Repairs []int
	// Patterns are shell patterns that match the kept files.
	Patterns []string
}

// Kept lists the corrupt files that remain from earlier repairs.
func (d Dir) Kept() (kept Kept, err error) {
	for _, place := range []struct {
		dir, pattern string
		numbered     *regexp.Regexp
	}{
		{d.AsideDir(), "", numberedDir},
		{config.SnapDirOf(d.Config), ".*.damaged", numberedFile},
		{config.WalDirOf(d.Config), ".*.damaged", numberedFile},
	} {
		names, err := d.Disk.List(place.dir)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return Kept{}, err
		}
		for _, name := range names {
			if match := place.numbered.FindStringSubmatch(name); match != nil {
				number, _ := strconv.Atoi(match[1]) // cannot fail: the pattern matches at most nine digits
				kept.Repairs = append(kept.Repairs, number)
				kept.Patterns = append(kept.Patterns, filepath.Join(place.dir, place.pattern))
			}
		}
	}
	slices.Sort(kept.Repairs)
	return Kept{slices.Compact(kept.Repairs), slices.Compact(kept.Patterns)}, nil
}

// isMembers reports whether a file in the snapshot or WAL directory has a name that a member writes. A repair moves
// only such files.
func isMembers(name string) bool {
	return name == "db" || name == rolledBackName ||
		slices.Contains([]string{".wal", ".snap", ".db", ".tmp", ".broken", ".refused"}, filepath.Ext(name))
}

// setAside moves the corrupt database, WAL and snapshot files to damaged/N, where N is r.Number. It is safe to call
// again after a crash.
func (d Dir) setAside(r *Record) error {
	number := strconv.Itoa(r.Number)
	aside := filepath.Join(d.AsideDir(), number)
	if err := datafiles.WriteSmall(d.Disk, filepath.Join(aside, "reason"), []byte(r.Damage+"\n")); err != nil {
		return err
	}
	if err := d.moveFindings(aside); err != nil {
		return err
	}
	if err := d.moveFiles(config.SnapDirOf(d.Config), filepath.Join(aside, "member", "snap"), number); err != nil {
		return err
	}
	return d.moveFiles(config.WalDirOf(d.Config), filepath.Join(aside, "member", "wal"), number)
}

// moveFindings moves member/findings, the record of detected faults, into the directory aside, so that it stays with
// the corrupt files that it describes. The next write of the repair record syncs the directory, which makes the removal
// durable.
func (d Dir) moveFindings(aside string) error {
	path := findings.Path(config.DataDir(d.Config))
	content, err := datafiles.ReadSmall(d.Disk, path)
	if err != nil || content == nil {
		return err
	}
	if err := datafiles.WriteSmall(d.Disk, findings.Path(aside), content); err != nil {
		return err
	}
	return d.Disk.Remove(path)
}

func (d Dir) moveFiles(from, to, number string) error {
	names, err := d.Disk.List(from)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	if err := d.Disk.MakeDir(to); err != nil {
		return err
	}
	for _, name := range names {
		if !isMembers(name) {
			continue
		}
		err := d.Disk.Rename(filepath.Join(from, name), filepath.Join(to, name))
		if errors.Is(err, syscall.EXDEV) {
			err = d.Disk.Rename(filepath.Join(from, name), filepath.Join(from, "."+name+"."+number+".damaged"))
		}
		if err != nil {
			return err
		}
	}
	if err := d.Disk.SyncDir(to, disk.CreateDir); err != nil {
		return err
	}
	return d.Disk.SyncDir(from, disk.CreateDir)
}
