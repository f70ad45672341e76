package node

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/rs/zerolog"

	"troupe/actors"
	"troupe/cmd/node/internal/datafiles"
	"troupe/cmd/node/internal/process"
	"troupe/cmd/node/internal/sockets"
	"troupe/gateway"
	"troupe/raftactor"
	"troupe/raftactor/disk"
	"troupe/storeactor"
)

// Seams are what a node takes from the process and the machine around it. Tests and simulations put their own in; the
// zero value of each field means the real thing.
type Seams struct {
	// Log gets the log lines. It must not block.
	Log zerolog.Logger
	// LogLevel changes what Log lets through while the node runs; nil when it cannot be changed.
	LogLevel gateway.LogLevel
	// LogDropped tells how many lines were lost; nil when nobody counts.
	LogDropped func() uint64
	// BeforeExit runs when a broken invariant ends the process, so that the log reaches its reader.
	BeforeExit func()
	// Ready is called once, exactly when client requests are served.
	Ready func()
	// Waiting, if set, is told from time to time why the member is not ready yet. It must not block.
	Waiting func(reason string)
	// TLSLoaded, if set, gets a function that reads the TLS files again. Any goroutine may call that.
	TLSLoaded func(reload func())
	// StoreStarted, if set, gets a function that replaces the prefix quotas. Any goroutine may call that.
	StoreStarted func(setQuotas func([]storeactor.PrefixQuota) error)
	// FoundingSlip, if set, ends a member with auto that would found an empty cluster. It may join or restore one.
	FoundingSlip error
	// SharedProcess leaves the garbage collector, the memory limit and the timer slack to the host program.
	SharedProcess bool

	// Clock and Dispatcher replace time and goroutines.
	Clock      actors.Clock
	Dispatcher actors.Dispatcher
	// Fatal replaces the end of the process after a broken invariant.
	Fatal func(actor string, reason any, stack []byte)
	// Disk replaces the file system under the log and the snapshot files.
	Disk raftactor.Disk
	// OpenFile replaces the database file.
	OpenFile func(path string) (storeactor.File, error)
	// Registry collects the metrics; nil means one of the node's own.
	Registry *prometheus.Registry
	// Random gives numbers in [0, 1) for the jitter of notifications.
	Random func() float64
	// Machine wraps what raft applies to, CommitLog what the store asks before a checkpoint. They are for simulations,
	// which record what passes and leave out what must not be left out.
	Machine   func(raftactor.Machine) raftactor.Machine
	CommitLog func(storeactor.CommitLog) storeactor.CommitLog
	// Simulation replaces the peer network.
	Simulation *Simulation

	// memory has the first bounds of caches and queues. Run sets it from the process's memory limit.
	memory process.MemoryBudget
	// resources is set by Run too.
	resources *resources
	// sockets is set by Run too. A member without data answers on them while it searches.
	sockets *sockets.Listeners
	// pinned is set by Run too, unless Disk is replaced.
	pinned *disk.Pinned
}

// withDefaults fills in the real things.
func (s Seams) withDefaults(cfg *Config) Seams {
	if s.Disk == nil {
		s.Disk = raftactor.OSDisk()
		if s.pinned != nil {
			s.Disk = s.pinned
		}
		if cfg.UnsafeNoFsync {
			s.Disk = datafiles.Unsynced(s.Disk)
		}
	}
	if s.Registry == nil {
		s.Registry = prometheus.NewRegistry()
	}
	if s.Ready == nil {
		s.Ready = func() {}
	}
	if s.Machine == nil {
		s.Machine = func(m raftactor.Machine) raftactor.Machine { return m }
	}
	if s.CommitLog == nil {
		s.CommitLog = func(l storeactor.CommitLog) storeactor.CommitLog { return l }
	}
	return s
}

// system makes the actor system of this member.
func (s Seams) system(name string) *actors.System {
	fatal := s.Fatal
	if fatal == nil && s.BeforeExit != nil {
		fatal = exitWithStack(s.Log, s.BeforeExit)
	}
	return actors.NewSystem(actors.Config{
		Name:       name,
		Log:        s.Log,
		Clock:      s.Clock,
		Dispatcher: s.Dispatcher,
		Fatal:      fatal,
	})
}

// database is a store as raftactor.Database. Its Inspect needs no store.
func (s Seams) database(store *storeactor.Client) database {
	if s.Simulation != nil {
		return database{store, s.Simulation.InspectSnapshot}
	}
	return database{store, storeactor.InspectSnapshot}
}

// files is the part that the data directory needs.
func (s Seams) files() datafiles.Seams {
	return datafiles.Seams{Log: s.Log, Disk: s.Disk, OpenFile: s.OpenFile, Memory: s.memory,
		Inspect: s.database(nil).Inspect, CacheBytes: s.resources.leftForCache()}
}
