package node

import (
	"context"
	"errors"
	"path/filepath"
	"time"

	"troupe/cmd/node/internal/config"
	"troupe/cmd/node/member"
)

// pathCheckPause is the time between two checks that the configured paths still lead to the member's open files.
const pathCheckPause = time.Second

// withAbsoluteDirs makes the paths of the data directory and the WAL directory absolute. They then stay valid if a
// program that embeds the member changes its working directory.
func withAbsoluteDirs(cfg Config) Config {
	if dir, err := filepath.Abs(config.DataDir(&cfg)); err == nil {
		cfg.DataDir = dir
	}
	if dir, err := filepath.Abs(cfg.WALDir); err == nil && cfg.WALDir != "" {
		cfg.WALDir = dir
	}
	return cfg
}

// pathChecks returns a periodic job that checks whether the member's files are still at their configured paths. If the
// files are gone in two checks in a row, the job detaches the member, which then leaves raft. One failed check is not
// enough, because somebody may just be replacing a symbolic link.
//
// If an automatic repair has moved corrupt files to damaged/N and they are still there, pathChecks also returns a job
// that updates the metric for those files.
func (t *Troupe) pathChecks() []member.PeriodicJob {
	if t.place.Pinned == nil {
		return nil
	}
	suspected := false
	check := func(context.Context) {
		path := t.place.Misplaced()
		if path != "" && suspected {
			t.Member.Detach(errors.New(path + " was deleted, moved or mounted over"))
		}
		suspected = path != ""
	}
	periodicJobs := []member.PeriodicJob{{Name: "check the paths", Every: pathCheckPause, Always: true, Run: check}}
	if t.findings.CountKept() { // only a start moves files to damaged/N, so their number cannot grow later
		periodicJobs = append(periodicJobs, member.PeriodicJob{Name: "look for damaged files", Every: pathCheckPause,
			Always: true,
			Run:    func(context.Context) { t.findings.CountKept() }})
	}
	return periodicJobs
}
