package raftactor

import (
	"strings"

	"troupe/raftactor/internal/recovery"
)

// reviewV2Keys logs a warning if the member's data directory has keys of etcd's v2 API. It reports whether troupe has
// served from this directory before.
func reviewV2Keys(cfg *Config, r *Recovered) (served bool, _ error) {
	db := DatabaseState{Index: cfg.AppliedAtStart, Membership: cfg.Membership}
	v2, err := recovery.FindV2Keys(cfg.Disk, cfg.SnapDir, r, db)
	if err != nil {
		return false, err
	}
	if paths := v2.All.Paths(); len(paths) > 0 {
		cfg.Logger.Warn().Str("such-as", strings.TrimPrefix(paths[0], "/1")).Msg("v2 keys may remain in this directory, " +
			"which troupe has served before. troupe does not serve them, and its next snapshot erases them: if you need " +
			"them, read them now from an etcd member, or with the old etcd from a copy of the directory")
	}
	return v2.Served, nil
}
