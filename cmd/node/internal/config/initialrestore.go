package config

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"troupe/cmd/internal/backup/replay"
	"troupe/proto"
)

// StateAuto is the value "auto" of Config.InitialClusterState. In this mode, a member without data queries its peers to
// decide whether to bootstrap a new cluster or to join an existing one.
const StateAuto = "auto"

// InitialRestoreConfig selects what is restored from --backup-url when no member of the cluster has data.
type InitialRestoreConfig struct {
	// RestorePoint is "latest", a revision or a time; empty means that nothing is restored.
	RestorePoint string
	// IdentityFile is the file with the age secret keys that decrypt an encrypted backup. Only a restore reads it.
	IdentityFile string
	// Chain, if set, restricts the restore to the chain with this name. A chain is one unbroken series of base backups and
	// log segments.
	Chain string
	// Users selects whether to restore the users as they were at the restore point, or the latest users in the backup. It
	// matters only if the two differ.
	Users replay.Users
}

// IsSet reports whether --initial-restore is given.
func (r InitialRestoreConfig) IsSet() bool { return r.RestorePoint != "" }

// RestoreTarget parses --initial-restore. It rejects a time that is relative to the current time, such as a time of day
// without a date. The flag is parsed at every start, so such a value would select a different restore point each time,
// or would make a later start fail.
func RestoreTarget(r InitialRestoreConfig) (replay.Target, error) {
	if r.RestorePoint == "latest" {
		return replay.Target{}, nil
	}
	if revision, err := strconv.ParseInt(r.RestorePoint, 10, 64); err == nil && revision > 0 {
		return replay.Target{Revision: proto.Revision(revision)}, nil
	}
	now := time.Now()
	at, err := replay.ParseTime(r.RestorePoint, now)
	if later, _ := replay.ParseTime(r.RestorePoint, now.AddDate(0, 0, 2)); err != nil || !later.Equal(at) {
		return replay.Target{}, fmt.Errorf(`--initial-restore=%q must be latest, a positive revision, or a time with `+
			`its date, such as "2026-12-26 14:02 UTC"`, r.RestorePoint)
	}
	return replay.Target{Time: at}, nil
}

func (c *Config) validateInitialRestore() error {
	r := c.InitialRestore
	switch {
	case r == InitialRestoreConfig{}:
		return nil
	case !r.IsSet():
		return errors.New("--initial-restore-chain, --initial-restore-users and --initial-restore-identity-file need " +
			"--initial-restore")
	// "existing" is allowed because a member that has moved to a new address must start once with that state. Such a start
	// neither bootstraps nor restores a cluster.
	case c.InitialClusterState != StateAuto && c.InitialClusterState != "existing" || c.Archive.URL == "":
		return errors.New("--initial-restore needs --initial-cluster-state=auto and --backup-url")
	case strings.Contains(strings.ToUpper(r.IdentityFile), "AGE-SECRET-KEY-"):
		return errors.New("--initial-restore-identity-file takes the name of a file, not the key")
	}
	if err := r.Users.Check(); err != nil {
		return fmt.Errorf("--initial-restore-users=%w", err)
	}
	_, err := RestoreTarget(r)
	return err
}
