package data

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"troupe/cmd/internal/findings"
	"troupe/cmd/internal/walmatch"
	"troupe/cmd/troupectl/internal/snapshot"
	"troupe/proto"
	"troupe/raftactor/disk"
)

// member is the examined directory of a stopped member.
type member struct {
	*walmatch.Examination
	files walmatch.Dir
	// lock is the open database file, whose lock keeps the member from starting. It is nil if there is no database.
	lock disk.File
	// stored are the faults that the member itself has recorded in member/findings. storedErr is set if that file could
	// not be read.
	stored    findings.List
	storedErr error
	// onlyFindingShows is true if the database passes all checks, but may still contain corruption that the member has
	// recorded in member/findings.
	onlyFindingShows bool
}

// openMember locks and examines the data directory of a stopped member. It returns an error only if the directory
// cannot be examined, and not if the files are corrupt. The caller closes the result.
func openMember(dir, walDir string) (*member, error) {
	files, err := locate(dir, walDir)
	if err != nil {
		return nil, err
	}
	m := &member{files: files}
	m.lock, err = files.Disk.Open(files.Database())
	if err == nil {
		err = m.lock.Lock()
	}
	err = cmp.Or(explainAccessError(err), failedRead(err))
	if err == nil {
		m.Examination = files.Examine()
		m.applyFindings()
		err = cmp.Or(explainAccessError(m.DatabaseErr), explainAccessError(m.WALErr), explainAccessError(m.PairErr),
			explainAccessError(m.storedErr))
	}
	if err != nil {
		m.close()
		return nil, err
	}
	return m, nil
}

// linkWAL is the advice for comparing several directories whose members use --wal-dir, because that flag can be passed
// only for a single directory.
const linkWAL = "make each member/wal a link to its member's --wal-dir, or an empty directory if the WAL is lost"

// openMemberWithItsWAL is like openMember, for one of several directories. No --wal-dir can be passed then, so the WAL
// must be in member/wal.
func openMemberWithItsWAL(dir string) (*member, error) {
	m, err := openMember(dir, "")
	if errors.Is(err, errNoWALDir) {
		return nil, fmt.Errorf("it %w: %s", errNoWALDir, linkWAL)
	}
	return m, err
}

var errNoWALDir = errors.New("has no WAL directory")

func locate(dir, walDir string) (files walmatch.Dir, err error) {
	files.Disk = disk.ReadOnly()
	if files.Data, err = filepath.Abs(dir); err != nil {
		return files, err
	}
	if _, err := os.ReadDir(filepath.Join(files.Data, "member")); err != nil {
		return files, cmp.Or(explainAccessError(err), failedRead(err),
			fmt.Errorf("%s is not the data directory of a member: %w", files.Data, err))
	}
	if walDir != "" {
		files.WAL, err = filepath.Abs(walDir)
		return files, err
	}
	if _, err := os.Stat(files.WALDir()); errors.Is(err, fs.ErrNotExist) {
		return files, fmt.Errorf("%s %w: if the member runs with --wal-dir, pass it here too; "+
			"if the WAL is lost, pass --wal-dir %s", files.Data, errNoWALDir, quote(files.WALDir()))
	}
	return files, nil
}

func (m *member) close() {
	if m.lock != nil {
		_ = m.lock.Close() // nothing was written to the file
	}
}

// explainAccessError returns an error with advice if err means that the directory is locked or that a permission is
// missing. Neither is a sign of corruption. For any other error, it returns nil.
func explainAccessError(err error) error {
	switch {
	case errors.Is(err, disk.ErrLocked):
		return errors.New("the data directory is in use: stop the member, or check it with `troupectl doctor`")
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("%w; run this as the owner of the data directory", err)
	}
	return nil
}

// failedRead returns an error with advice if err is an I/O error, which leaves open whether the file is intact. For any
// other error, it returns nil.
func failedRead(err error) error {
	if !proto.IsIOFailure(err) {
		return nil
	}
	return fmt.Errorf("%w; that does not show damage: check the disk, and try again", err)
}

// hasBackup reports whether the member has run with a continuous backup.
func (m *member) hasBackup() bool { return snapshot.HasContinuousBackup(m.files.Data) }
