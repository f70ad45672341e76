package config

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
)

// DataDir is where the member's files are.
func DataDir(c *Config) string { return cmp.Or(c.DataDir, c.Name+".etcd") }

// SnapDirOf holds the database and the .snap files. The paths inside a data directory are etcd's.
func SnapDirOf(c *Config) string { return filepath.Join(DataDir(c), "member", "snap") }

// FilePathOf is the database.
func FilePathOf(c *Config) string {
	return filepath.Join(SnapDirOf(c), "db")
}

// WalDirOf holds the WAL.
func WalDirOf(c *Config) string {
	if c.WALDir != "" {
		return filepath.Clean(c.WALDir)
	}
	return filepath.Join(DataDir(c), "member", "wal")
}

// EnsureDir makes a directory that only its owner may read.
func EnsureDir(path string) error {
	if err := os.MkdirAll(path, 0o700); err != nil {
		return fmt.Errorf("data directory %s: %w", path, err)
	}
	return nil
}
