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

// settledChecks is how many checks in a row must find the same other files at the paths. A copy may be under way.
const settledChecks = 3

// Place compares a running member's files with what their paths lead to. Files that are deleted, moved or mounted over
// stay usable through their descriptors, but the next start would not find them.
type Place struct {
	Config *config.Config
	// Pinned is nil if the files are not the operating system's.
	Pinned   *disk.Pinned
	Database storeactor.File

	// others describes the files that CheckRefilled has last found, and unchanged counts how often in a row.
	others    string
	unchanged int
}

// Pin makes the member reach its directories by their descriptors.
func (p *Place) Pin() error {
	if p.Pinned == nil {
		return nil
	}
	return p.Pinned.Pin(config.WalDirOf(p.Config), config.SnapDirOf(p.Config))
}

// Misplaced returns the path that is known not to lead to its open file, or "".
func (p *Place) Misplaced() string {
	return cmp.Or(storeactor.Misplaced(p.Database), p.Pinned.Misplaced())
}

// CheckRefilled is for a member that has left raft because its files were misplaced. It returns why the member should
// start again: the paths lead to a database and a WAL, which are its own or were put there in place of both. Calls
// must not overlap.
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

// describeFiles lists the database and the WAL segments at the paths, with their sizes and times. It returns "" unless
// both are known to be there.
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
