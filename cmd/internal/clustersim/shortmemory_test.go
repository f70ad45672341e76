package clustersim

import "troupe/storeactor"

// limitStore makes every second member act as one that is short of memory does: it ends a turn after each write, and
// frees its index before an install.
func (p *process) limitStore(cfg *storeactor.Config) {
	if p.ID%2 == 1 {
		return
	}
	cfg.SplitBytes = 1
	cfg.FitsTwoIndexes = func() bool {
		p.indexFreed = true
		return false
	}
}
