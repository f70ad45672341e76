package process

import (
	"os"
	"runtime"
)

// Processors keeps GOMAXPROCS at 2 or more, unless the operator has set it. A thread in fdatasync keeps its Go
// processor until the runtime notices, so with only one the member would wait for each sync.
//
// Go follows the cgroup's CPU limit and the process's set of CPUs by itself, and goes below 2 only for a set of one.
// But it stops following once GOMAXPROCS has been set, so that is undone when the set grows.
type Processors struct{ raised bool }

// Follow looks at the CPUs once. It is for one goroutine at a time.
func (p *Processors) Follow() { p.follow(allowedCPUs) }

func (p *Processors) follow(cpus func() int) {
	if os.Getenv("GOMAXPROCS") != "" {
		return
	}
	if p.raised && cpus() > 1 {
		p.raised = false
		runtime.SetDefaultGOMAXPROCS()
	}
	if runtime.GOMAXPROCS(0) == 1 {
		p.raised = true
		runtime.GOMAXPROCS(2)
	}
}
