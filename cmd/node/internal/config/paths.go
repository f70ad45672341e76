package config

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
)

// DataDir returns the data directory: --data-dir, or NAME.etcd by default.
func DataDir(c *Config) string { return cmp.Or(c.DataDir, c.Name+".etcd") }

// SnapDirOf returns the directory of the database and the .snap files. A data directory has the same layout as in etcd.
func SnapDirOf(c *Config) string { return filepath.Join(DataDir(c), "member", "snap") }

// FilePathOf returns the path of the database file.
func FilePathOf(c *Config) string {
	return filepath.Join(SnapDirOf(c), "db")
}

// WalDirOf returns the directory of the WAL.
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
