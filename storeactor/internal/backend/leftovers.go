package backend

import (
	"os"
	"path/filepath"
	"strings"
)

// RemoveLeftovers removes the files that a crash has left in the database's directory: partly received snapshots
// (tmp*) and unfinished copies from a defragmentation (db.tmp*). It returns the names of the removed files. Only the
// process that holds the database's lock may call it.
func RemoveLeftovers(directory string) (removed []string, err error) {
	entries, err := os.ReadDir(directory)
	if err != nil {
		return nil, err
	}
	for _, entry := range entries {
		name := entry.Name()
		if entry.IsDir() || !strings.HasPrefix(name, "tmp") && !strings.HasPrefix(name, "db.tmp") {
			continue
		}
		if err := os.Remove(filepath.Join(directory, name)); err != nil {
			return removed, err
		}
		removed = append(removed, name)
	}
	return removed, nil
}
