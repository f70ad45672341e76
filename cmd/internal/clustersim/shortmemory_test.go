package clustersim

import "troupe/storeactor"

// limitStore makes small writes act like large ones. Every second member ends a turn after each write. Every fourth
// member also uses up its credit with two writes, counts the deletion of one key as large, and keeps no unread value.
func (p *process) limitStore(cfg *storeactor.Config) {
	if p.ID%2 == 0 {
		cfg.SplitBytes = 1
	}
	if p.ID%4 == 0 {
		cfg.UnwrittenBytes, cfg.CheckpointBytes, cfg.UnreadCacheBytes = 800, 400, 1
	}
}

// indexFreed reports whether the keys cannot be read until an install has ended.
func (p *process) indexFreed() bool { return p.troupe.Store.ReadsWait() }
