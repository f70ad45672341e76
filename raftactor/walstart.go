package raftactor

import "troupe/actors"

// startWAL starts the wal actor, or what a test has in its place.
func startWAL(sys *actors.System, cfg *Config, own walOwner, metrics *LogMetrics) (walLink, error) {
	if cfg.startWAL != nil {
		return cfg.startWAL(own)
	}
	cfg.Log.PrepareEarlier(int64(cfg.byteLimits().raisedBy))
	return spawnWAL(sys, walConfig{
		log:     cfg.Log,
		disk:    cfg.Disk,
		snapDir: cfg.SnapDir,

		segmentsKept:  cfg.SegmentsKept,
		snapFilesKept: cfg.SnapFilesKept,
		owner:         own,
		metrics:       metrics,
		logger:        cfg.Logger,
	})
}
