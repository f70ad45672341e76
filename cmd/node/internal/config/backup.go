package config

import (
	"errors"
	"fmt"
	"path/filepath"
	"time"
)

// BackupConfig holds the --backup-* flags.
type BackupConfig struct {
	// Dir is the directory to which scheduled backups are written. If it is empty, scheduled backups are off.
	Dir      string
	Interval time.Duration
	// Keep is how many backups to keep; 0 keeps all.
	Keep int
}

func defaultBackup() BackupConfig { return BackupConfig{Interval: time.Hour, Keep: 24} }

func (c *Config) validateBackup() error {
	switch b := c.Backup; {
	case b == defaultBackup() || b == BackupConfig{}:
		return nil
	case b.Dir == "":
		return errors.New("--backup-interval and --backup-keep need --backup-dir")
	case b.Interval < time.Second:
		return fmt.Errorf("--backup-interval must be at least 1s (set to %v)", b.Interval)
	case b.Keep < 0:
		return fmt.Errorf("--backup-keep must not be negative (set to %d)", b.Keep)
	case isInside(b.Dir, DataDir(c)) || isInside(b.Dir, WalDirOf(c)):
		return fmt.Errorf("--backup-dir=%s must be outside the data and WAL directories, which a recovery replaces", b.Dir)
	}
	return nil
}

// isInside reports whether path is dir or lies below dir. It compares the paths as text and does not access the file
// system, because the backup disk may hang.
func isInside(path, dir string) bool {
	path, pathErr := filepath.Abs(path)
	dir, dirErr := filepath.Abs(dir)
	relative, err := filepath.Rel(dir, path)
	return errors.Join(pathErr, dirErr, err) == nil && filepath.IsLocal(relative)
}
