package clustersim

import "troupe/storeactor"

// limitStore makes small writes act like large ones. Every second member ends a turn after each write. Up to one member
// of each run also uses up its credit with two writes, counts the deletion of one key as large, and keeps no unread
// value. Runs with slow disks have no such member, because it could apply only two writes for each slow commit.
func (p *process) limitStore(cfg *storeactor.Config) {
	if p.ID%2 == 0 {
		cfg.SplitBytes = 1
	}
	if uint64(p.ID) == 1+p.w.seed%4 && p.w.disks == nil {
		cfg.UnwrittenBytes, cfg.CheckpointBytes, cfg.UnreadCacheBytes = 800, 400, 1
	}
}

// indexFreed reports whether the keys cannot be read until an install has ended.
func (p *process) indexFreed() bool { return p.troupe.Store.ReadsWait() }
