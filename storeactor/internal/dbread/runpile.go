package dbread

import (
	"runtime/debug"
	"sync"
)

const (
	// pileDivisor gives the part of Go's memory limit that unmerged runs may take, and pileBytesMin is the least.
	pileDivisor  = 8
	pileBytesMin = 8 << 20
	// They may also take a part of what is merged already, or a low limit would have the same records merged too often.
	mergedDivisor = 4
	// waitingDivisor gives the part of the pile's bound that each sorter may hold unpacked.
	waitingDivisor = 32
)

// runPile collects the runs of all sorters.
//
// Each run that has a version of a key repeats that key, so all runs can take several times as much as the index. A
// member that had fitted its container could then not start in it. So runs are merged early if memory is short.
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

// add takes a run. The other sorters wait during a merge.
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
