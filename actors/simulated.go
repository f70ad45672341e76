package actors

import (
	"runtime"
	"sync"

	"github.com/asynkron/protoactor-go/actor"
	cmap "github.com/orcaman/concurrent-map"
	"github.com/rs/zerolog"
)

// simulatedProcessors is the number of processors that a simulation (a Stepping dispatcher) pretends to have.
const simulatedProcessors = 2

// Processors returns GOMAXPROCS. In a simulation (under a Stepping dispatcher) it returns a constant, so that a seed
// gives the same run on any machine.
func (s *System) Processors() int {
	if s.step != nil {
		return simulatedProcessors
	}
	return runtime.GOMAXPROCS(0)
}

var libraryTemplate = sync.OnceValue(func() *actor.ActorSystem { return newLibrary(zerolog.Nop()) })

// newSimulatedLibrary returns a protoactor system for a simulation. protoactor's constructor allocates 3 MB of tables,
// which would dominate the cost of a simulation that restarts members. So this function copies a shared template
// instead, and gives the copy only its own registry of actor names, root context and guardians.
func newSimulatedLibrary() *actor.ActorSystem {
	template := libraryTemplate()
	lib, tables := *template, &actor.SliceMap{}
	tables.LocalPIDs = append(tables.LocalPIDs, cmap.New())
	lib.ProcessRegistry = &actor.ProcessRegistryValue{ActorSystem: &lib, Address: template.Address(), LocalPIDs: tables}
	lib.Root = actor.NewRootContext(&lib, actor.EmptyMessageHeader)
	lib.Guardians = actor.NewGuardians(&lib)
	return &lib
}
