package process

import (
	"os"
	"runtime"
)

// Processors keeps GOMAXPROCS at 2 or more, unless the operator has set that variable. A thread that blocks in
// fdatasync keeps its Go processor (P) until the runtime notices. With a single P, the whole member would stall during
// each sync.
//
// The Go runtime adapts GOMAXPROCS to the cgroup's CPU limit and to the process's CPU affinity, and goes below 2 only
// if the affinity has a single CPU. But the runtime stops adapting once a program sets GOMAXPROCS. So Processors
// restores the default when the process may use several CPUs again.
type Processors struct{ raised bool }

// Follow checks the number of usable CPUs once, and adjusts GOMAXPROCS if needed. Calls must not overlap.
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
