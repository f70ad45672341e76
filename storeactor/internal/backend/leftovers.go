package backend

import (
	"os"
	"path/filepath"
	"strings"
)

// RemoveLeftovers removes from the directory of the file what a crash has left there: half-received snapshots (tmp*)
// and half-made copies of a defragmentation (db.tmp*). It gives the names removed. Only the process that holds the lock
// of the file may call it.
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
