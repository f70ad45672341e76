package node

import (
	"context"
	"errors"
	"path/filepath"
	"time"

	"troupe/cmd/node/internal/config"
	"troupe/cmd/node/member"
)

// pathCheckPause separates two looks at the paths.
const pathCheckPause = time.Second

// withAbsoluteDirs keeps the paths valid when a host program changes its working directory.
func withAbsoluteDirs(cfg Config) Config {
	if dir, err := filepath.Abs(config.DataDir(&cfg)); err == nil {
		cfg.DataDir = dir
	}
	if dir, err := filepath.Abs(cfg.WALDir); err == nil && cfg.WALDir != "" {
		cfg.WALDir = dir
	}
	return cfg
}

// pathChecks detaches the member after two findings in a row. Replacing a symbolic link can explain a single one.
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
	if t.findings.CountKept() { // only a start sets files aside
		periodicJobs = append(periodicJobs, member.PeriodicJob{Name: "look for damaged files", Every: pathCheckPause,
			Always: true,
			Run:    func(context.Context) { t.findings.CountKept() }})
	}
	return periodicJobs
}
