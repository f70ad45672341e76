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
	// lock keeps the member from starting. It is nil without a database.
	lock disk.File
	// stored are the member's own findings, unless storedErr is set.
	stored    findings.List
	storedErr error
	// onlyFindingShows means that the database passes its checks, but may still have the damage of a stored finding.
	onlyFindingShows bool
}

// openMember returns an error only if the directory cannot be examined. The caller closes the result.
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

// linkWAL is the remedy for a member with --wal-dir among several.
const linkWAL = "make each member/wal a link to its member's --wal-dir, or an empty directory if the WAL is lost"

// openMemberWithItsWAL is openMember for one of several directories, which cannot have a --wal-dir.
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
		_ = m.lock.Close() // it is only read
	}
}

// explainAccessError explains an error that says nothing about the data. It returns nil for all others.
func explainAccessError(err error) error {
	switch {
	case errors.Is(err, disk.ErrLocked):
		return errors.New("the data directory is in use: stop the member, or check it with `troupectl doctor`")
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("%w; run this as the owner of the data directory", err)
	}
	return nil
}

// failedRead explains an error that leaves the condition of a file unknown. It returns nil for all others.
func failedRead(err error) error {
	if !proto.IsIOFailure(err) {
		return nil
	}
	return fmt.Errorf("%w; that does not show damage: check the disk, and try again", err)
}

// hasBackup reports whether the member has run with a continuous backup.
func (m *member) hasBackup() bool { return snapshot.HasContinuousBackup(m.files.Data) }
