package node

import (
	"context"
	"time"

	"troupe/actors"
	"troupe/cmd/internal/backup/backupactor"
	"troupe/cmd/internal/backup/objectstore"
	"troupe/cmd/node/internal/backuprules"
	"troupe/cmd/node/internal/bootstrap"
	"troupe/cmd/node/member"
	"troupe/proto"
	"troupe/raftactor"
	"troupe/raftactor/transport/peerapi"
	"troupe/storeactor"
)

// Simulation replaces the peer network of a member, so that a whole cluster can run in one process. It works with
// Assemble, but not with Run. Peers are assumed to run the same version as this member, except where a starting member
// calls PeerVersion.
//
// AskLearner, FailStop, StoreConfig, Backup, Store, Install, OwnerSilence, Peer and PeerVersion may be nil.
// AutoBootstrap is needed only with --initial-cluster-state=auto, and Searching only if the start can be delayed. The
// other functions and Transport are required.
type Simulation struct {
	// Identity and Members replace the cluster discovery of a first start. Members is sorted by ID.
	Identity raftactor.LogMeta
	Members  []proto.Member
	// Transport replaces the peer transport. It must deliver incoming messages to the receiver's Troupe.Raft.
	Transport raftactor.Transport
	// AskLearner replaces the network request that calls Troupe.LearnerPolicy on a peer.
	AskLearner raftactor.AskLearner
	// Compare replaces the network request that calls Troupe.Compare.Describe on a peer. It may take time to return.
	Compare func(context.Context, proto.Member, peerapi.DataQuestion) (peerapi.DataResponse, error)
	// FailStop replaces the handler that stops the member when raft reports that the member must exit. It must not block.
	FailStop func(error)
	// InspectSnapshot replaces storeactor.InspectSnapshot for a file on Seams.Disk.
	InspectSnapshot func(path string) (storeactor.SnapshotInfo, error)
	// StoreConfig edits the configuration of the store.
	StoreConfig func(*storeactor.Config)
	// Notify wraps the store's notifications.
	Notify func(storeactor.Notify) storeactor.Notify
	// ReadIndex wraps the read index request with which the lease actor confirms that this member is still the leader.
	ReadIndex func(round func(done func(error))) func(done func(error))
	// LeaseCheckpointInterval replaces the time between the checkpoints of a lease, unless it is 0.
	LeaseCheckpointInterval time.Duration
	// Backup edits the configuration of backupactor, to replace its object store, its list of chains or its source of
	// data.
	Backup func(backupactor.Config) backupactor.Config
	// Store replaces the object store at --backup-url. Install replaces the step of --initial-restore that writes the
	// restored files.
	Store   objectstore.Store
	Install backuprules.Installer
	// OwnerSilence, unless nil, replaces continuous.Silence, the time for which a backup's owner must have written nothing
	// before another cluster may take the backup over.
	OwnerSilence func(flush time.Duration) time.Duration
	// AutoBootstrap edits the dependencies of --initial-cluster-state=auto, to replace the requests to peers and the reads
	// of the backup. Searching is called with the member actor if the start is delayed, so that the simulation can deliver
	// requests to that actor before the member's files are open.
	AutoBootstrap func(*member.AutoBootstrap)
	Searching     func(*member.Client)
	// Peer returns the member that responds to a request at peerURL, or nil if none does. It may take time to return. If
	// Peer is nil, a member that has lost its database sends its requests over the real network, and a starting member
	// gets no response from any peer.
	Peer func(peerURL string) *Troupe
	// PeerVersion, unless nil, returns the etcd version that the peer at peerURL reports to a starting member.
	PeerVersion func(peerURL string) string
	// Waits decides what Assemble does if the member's files cannot be read, or may not be served yet. If Waits is true,
	// Assemble waits, as Run does. Otherwise Assemble fails.
	Waits bool
}

// bootstrapper returns the function that determines the IDs and the peers of a member that has no WAL, and that runs
// without --initial-cluster-state=auto.
func bootstrapper(cfg *Config, peers *peerapi.Client, seams Seams) func(context.Context) (bootstrap.Plan, error) {
	return func(ctx context.Context) (bootstrap.Plan, error) {
		if s := seams.Simulation; s != nil {
			return bootstrap.Plan{Member: s.Identity.Member, Cluster: s.Identity.Cluster, Members: s.Members,
				Joining: cfg.InitialClusterState == "existing"}, nil
		}
		return bootstrap.For(ctx, cfg, peers, seams.Log)
	}
}

// waitApplied waits until the store has applied the entry at index. Store.WaitApplied blocks its goroutine, which would
// stall a simulation. So in a simulation, waitApplied first runs the actors step by step until the entry is applied.
func (t *Troupe) waitApplied(ctx context.Context, index proto.Index) error {
	for t.steps != nil && t.Store.State().Applied < index && ctx.Err() == nil {
		if !t.steps.Step() {
			return actors.ErrStopped
		}
	}
	return t.Store.WaitApplied(ctx, index)
}
