package actors

import (
	"runtime"
	"sync"

	"github.com/asynkron/protoactor-go/actor"
	cmap "github.com/orcaman/concurrent-map"
	"github.com/rs/zerolog"
)

// simulatedProcessors is the size of the machine under a Stepping dispatcher.
const simulatedProcessors = 2

// Processors returns GOMAXPROCS, or a constant under a Stepping dispatcher, so that a seed replays on any machine.
func (s *System) Processors() int {
	if s.step != nil {
		return simulatedProcessors
	}
	return runtime.GOMAXPROCS(0)
}

var libraryTemplate = sync.OnceValue(func() *actor.ActorSystem { return newLibrary(zerolog.Nop()) })

// newSimulatedLibrary returns a library system without the 3 MB of tables that its constructor allocates, which would
// dominate a simulation that restarts members. Only the names and guardians of actors are its own.
func newSimulatedLibrary() *actor.ActorSystem {
	template := libraryTemplate()
	lib, tables := *template, &actor.SliceMap{}
	tables.LocalPIDs = append(tables.LocalPIDs, cmap.New())
	lib.ProcessRegistry = &actor.ProcessRegistryValue{ActorSystem: &lib, Address: template.Address(), LocalPIDs: tables}
	lib.Root = actor.NewRootContext(&lib, actor.EmptyMessageHeader)
	lib.Guardians = actor.NewGuardians(&lib)
	return &lib
}
