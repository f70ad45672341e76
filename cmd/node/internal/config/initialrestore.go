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

// StateAuto is the value of Config.InitialClusterState with which an empty member asks its peers whether to found a
// cluster or to join one.
const StateAuto = "auto"

// InitialRestoreConfig says what to restore from --backup-url when all members are empty.
type InitialRestoreConfig struct {
	// RestorePoint is "latest", a revision or a time; empty means that nothing is restored.
	RestorePoint string
	// IdentityFile holds the age secret keys of an encrypted archive. It is read only by a restore.
	IdentityFile string
	// Chain, if set, hides all other chains.
	Chain string
	// Users chooses between the users of the moment and the latest, if they differ.
	Users replay.Users
}

// IsSet reports whether --initial-restore is given.
func (r InitialRestoreConfig) IsSet() bool { return r.RestorePoint != "" }

// RestoreTarget interprets --initial-restore. The flag is read at every start, so a time that depends on the present
// is refused: it would name another moment each time, or stop a later start.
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
	// A member that has moved starts once with "existing", which neither founds nor restores a cluster.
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
