package dbread

import (
	"runtime/debug"
	"sync"
)

const (
	// Unmerged runs may take Go's memory limit divided by pileDivisor, but are always allowed pileBytesMin.
	pileDivisor  = 8
	pileBytesMin = 8 << 20
	// The sorted runs of records that were added since the last merge may also take the size of that merge's result
	// divided by mergedDivisor, if that is more than pileDivisor allows. Otherwise a low memory limit would cause the same
	// records to be merged again too often.
	mergedDivisor = 4
	// Each sorter may hold the pile's unmergedMax divided by waitingDivisor in records that are not yet packed.
	waitingDivisor = 32
)

// runPile collects the runs (sorted batches of the key bucket's records) from all goroutines that read the database,
// and merges them early if memory is short.
//
// Every run that has a version of a key stores that key again. So all runs together can take several times as much
// memory as the finished index. Without the early merges, a member that ran within its container's memory limit could
// be unable to restart in that container.
type runPile struct {
	unmergedMax int64

	mu               sync.Mutex
	runs             []*sortedRun
	merged, unmerged int64
}

func newRunPile() *runPile {
	return &runPile{unmergedMax: max(debug.SetMemoryLimit(-1)/pileDivisor, pileBytesMin)}
}

func (p *runPile) waitingBytesMax() int64 { return p.unmergedMax / waitingDivisor }

// add adds a run to the pile. If the unmerged runs then exceed their bound, add merges all runs into one, and other
// sorters that call add wait meanwhile.
func (p *runPile) add(run *sortedRun) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.runs = append(p.runs, run)
	p.unmerged += run.bytes
	if p.unmerged <= max(p.unmergedMax, p.merged/mergedDivisor) {
		return
	}
	all := new(sortedRun)
	mergeRuns(p.runs, all.pack)
	p.runs = []*sortedRun{all}
	p.merged = all.bytes
	p.unmerged = 0
}
