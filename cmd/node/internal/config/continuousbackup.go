package config

import (
	"errors"
	"fmt"
	"time"

	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/internal/backup/objectstore"
)

const flushIntervalMin = 10 * time.Millisecond

// ContinuousBackupConfig holds the flags of continuous backup.
type ContinuousBackupConfig struct {
	// URL is a directory or s3://bucket/prefix. If it is empty, continuous backup is off.
	URL             string
	CredentialsFile string
	// EncryptTo holds the public keys, in the format of the age tool, to which the backup is encrypted. Commas separate
	// the keys.
	EncryptTo                   string
	FlushInterval, BaseInterval time.Duration
	// Retention is how far back in time restore points are kept. 0 keeps all of them.
	Retention time.Duration
	// DefaultRetention is true if the operator has not set Retention. If the backup has recorded a longer retention, that
	// one then applies instead of the default.
	DefaultRetention bool
}

func defaultContinuousBackup() ContinuousBackupConfig {
	return ContinuousBackupConfig{FlushInterval: 3 * time.Second, BaseInterval: 24 * time.Hour,
		Retention: 7 * 24 * time.Hour}
}

// OpenContinuousBackup returns a client for the object store of --backup-url. It does not access the object store.
func OpenContinuousBackup(c *Config) (objectstore.Store, error) {
	store, err := objectstore.Open(c.Archive.URL, c.Archive.CredentialsFile)
	if err != nil {
		return nil, fmt.Errorf("--backup-url: %w", err)
	}
	return store, nil
}

func (c *Config) validateContinuousBackup() error {
	a := c.Archive
	dir, local := objectstore.LocalDir(a.URL)
	switch {
	case a == defaultContinuousBackup() || a == ContinuousBackupConfig{}:
		return nil
	case a.URL == "":
		return errors.New("--backup-base-interval, --backup-credentials-file, --backup-encrypt-to, " +
			"--backup-flush-interval and --backup-retention need --backup-url")
	case a.FlushInterval < flushIntervalMin:
		return fmt.Errorf("--backup-flush-interval must be at least %v (set to %v)", flushIntervalMin, a.FlushInterval)
	case a.BaseInterval < a.FlushInterval:
		return fmt.Errorf("--backup-base-interval must be at least --backup-flush-interval (set to %v)", a.BaseInterval)
	case a.Retention < 0:
		return fmt.Errorf("--backup-retention must not be negative (set to %v)", a.Retention)
	case local && (isInside(dir, DataDir(c)) || isInside(dir, WalDirOf(c))):
		return fmt.Errorf("--backup-url=%s must be outside the data and WAL directories, which a recovery replaces", dir)
	}
	if _, err := continuous.ParseRecipients(a.EncryptTo); err != nil {
		return fmt.Errorf("--backup-encrypt-to: %w", err)
	}
	_, err := OpenContinuousBackup(c)
	return err
}
