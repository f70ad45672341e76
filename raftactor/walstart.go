package raftactor

import (
	"fmt"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/actors"
	"troupe/raftactor/internal/membership"
	"troupe/raftactor/internal/recovery"
	"troupe/raftactor/internal/walactor"
)

// startWAL starts the wal actor, or what a test has in its place.
func startWAL(sys *actors.System, cfg *Config, own walactor.Owner, meter *walactor.Meter) (walLink, error) {
	if cfg.startWAL != nil {
		return cfg.startWAL(own)
	}
	if err := registerExtent(cfg.Metrics, cfg.Log); err != nil {
		return nil, fmt.Errorf("metrics of the WAL: %w", err)
	}
	cfg.Log.PrepareEarlier(int64(cfg.byteLimits().RaisedBy))
	return walactor.Spawn(sys, walactor.Config{
		Log:     cfg.Log,
		Disk:    cfg.Disk,
		SnapDir: cfg.SnapDir,

		SegmentsKept:     cfg.SegmentsKept,
		SnapFilesKept:    cfg.SnapFilesKept,
		AvailablePercent: cfg.WALAvailablePercent,
		Reads:            cfg.Peers != nil,
		Owner:            own,
		Found:            cfg.Found,
		Meter:            meter,
		Logger:           cfg.Logger,
	})
}

// startingLog returns the log that raft starts from, if it fits the database.
func startingLog(cfg *Config) (*Recovered, error) {
	r, err := recovered(cfg)
	if err != nil {
		return nil, err
	}
	if err := recovery.CheckRecovered(r, cfg.AppliedAtStart, cfg.Membership); err != nil {
		return nil, err
	}
	return r, recovery.CommitProven(cfg.Log, r)
}

// recovered gives what the member starts from: what the log held, or for a new member the bootstrap entries, which are
// made durable here before anything else happens. A crash before that leaves a log without a hard state, perhaps with
// some of the entries, and the next start comes here again and overwrites them.
func recovered(cfg *Config) (*Recovered, error) {
	r := cfg.Recovered
	if r != nil && (r.Start.Index > 0 || r.HardState.GetTerm() > 0) {
		return r, nil
	}
	if len(cfg.Bootstrap) == 0 && !cfg.Joining {
		return nil, fmt.Errorf("%w: the log is not begun and there are no members to begin a cluster with", ErrConfig)
	}
	if cfg.AppliedAtStart > 0 {
		return nil, fmt.Errorf("%w: the log is not begun, the file holds index %d", ErrFileAheadOfLog, cfg.AppliedAtStart)
	}
	if cfg.Joining {
		return &Recovered{Meta: cfg.Meta}, nil
	}
	entries := membership.BootstrapEntries(cfg.Bootstrap)
	hard := &raftpb.HardState{
		Term:   new(uint64(1)),
		Vote:   new(uint64(0)),
		Commit: new(uint64(len(entries))),
	}
	if err := cfg.Log.Append(hard, entries); err != nil {
		return nil, fmt.Errorf("write the first entries: %w", err)
	}
	if err := cfg.Log.Sync(); err != nil {
		return nil, fmt.Errorf("sync the first entries: %w", err)
	}
	return &Recovered{Meta: cfg.Meta, HardState: hard, Entries: entries}, nil
}
