package datafiles

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"troupe/cmd/node/internal/config"
	"troupe/raftactor/disk"
	"troupe/storeactor"
)

// settledChecks is how many consecutive calls of CheckRefilled must find the same sizes and modification times before
// replacement files count as complete. An operator may still be copying them.
const settledChecks = 3

// Place checks whether the database and the WAL that a running member has open are still at their configured paths. If
// the files are deleted, moved or hidden by a mount, the member can still use them through its file descriptors. But
// its next start would not find them.
type Place struct {
	Config *config.Config
	// Pinned is nil if the files are not on a real file system, as in a simulation.
	Pinned   *disk.Pinned
	Database storeactor.File

	// others is the last result of describeFiles, and unchanged counts the consecutive calls of CheckRefilled that have
	// seen this result.
	others    string
	unchanged int
}

// Pin opens the WAL and snapshot directories, so that the member accesses them through file descriptors instead of by
// path.
func (p *Place) Pin() error {
	if p.Pinned == nil {
		return nil
	}
	return p.Pinned.Pin(config.WalDirOf(p.Config), config.SnapDirOf(p.Config))
}

// Misplaced returns the path of the database or the newest WAL segment, if that path is known not to lead to the file
// that the member has open. Otherwise it returns "".
func (p *Place) Misplaced() string {
	return cmp.Or(storeactor.Misplaced(p.Database), p.Pinned.Misplaced())
}

// CheckRefilled is called periodically on a member that has left raft because its files disappeared from their paths.
// It returns an error, which tells the operator to restart the member, once the paths hold a database and a WAL again.
// These must be either the member's own files, or replacements for both that have stopped changing. Calls must not
// overlap.
func (p *Place) CheckRefilled() error {
	found := p.describeFiles()
	if found != p.others {
		p.others = found
		p.unchanged = 0
	}
	p.unchanged++
	switch {
	case found == "":
		return nil
	case p.Misplaced() == "":
		return errors.New("this member's files are back at their path. It had left raft without them, so start it again")
	case storeactor.Misplaced(p.Database) != "" && p.Pinned.Misplaced() != "" && p.unchanged >= settledChecks:
		return errors.New("this member's database and WAL have been replaced by others, so start it again to serve those")
	}
	return nil
}

// describeFiles returns a text with the path, size and modification time of the database and of each WAL segment at the
// configured paths. It returns "" if the database or the WAL is missing or cannot be examined.
func (p *Place) describeFiles() string {
	entries, err := os.ReadDir(config.WalDirOf(p.Config))
	paths := []string{config.FilePathOf(p.Config)}
	for _, entry := range entries {
		if filepath.Ext(entry.Name()) == ".wal" {
			paths = append(paths, filepath.Join(config.WalDirOf(p.Config), entry.Name()))
		}
	}
	if err != nil || len(paths) == 1 {
		return ""
	}
	var text strings.Builder
	for _, path := range paths {
		info, err := os.Stat(path)
		if err != nil {
			return ""
		}
		fmt.Fprintln(&text, path, info.Size(), info.ModTime().UnixNano())
	}
	return text.String()
}
