package clustersim

import "troupe/storeactor"

// limitStore makes every second member end a turn after each write, as large writes would.
func (p *process) limitStore(cfg *storeactor.Config) {
	if p.ID%2 == 0 {
		cfg.SplitBytes = 1
	}
}

// indexFreed reports whether the keys cannot be read until an install has ended.
func (p *process) indexFreed() bool { return p.troupe.Store.ReadsWait() }
