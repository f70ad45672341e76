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
// Assemble, not with Run. Peers are assumed to run this member's version. All but Backup, FailStop, Peer, Store
// and Install are required; the last two only with --initial-cluster-state=auto.
type Simulation struct {
	// Identity and Members replace the cluster discovery of a first start. Members is sorted by ID.
	Identity raftactor.LogMeta
	Members  []proto.Member
	// Transport replaces the peer transport. It delivers to Troupe.Raft.
	Transport raftactor.Transport
	// AskLearner replaces the request for a peer's Troupe.LearnerPolicy.
	AskLearner raftactor.AskLearner
	// Compare replaces the request for a peer's Troupe.Compare.Describe. It may take time.
	Compare func(context.Context, proto.Member, peerapi.DataQuestion) (peerapi.DataResponse, error)
	// FailStop replaces what the member does when raft says that it must exit. It must not wait.
	FailStop func(error)
	// InspectSnapshot replaces storeactor.InspectSnapshot for a file on Seams.Disk.
	InspectSnapshot func(path string) (storeactor.SnapshotInfo, error)
	// StoreConfig edits the configuration of the store.
	StoreConfig func(*storeactor.Config)
	// Notify wraps the store's notifications.
	Notify func(storeactor.Notify) storeactor.Notify
	// ReadIndex wraps the read round by which the lease actor confirms leadership.
	ReadIndex func(round func(done func(error))) func(done func(error))
	// LeaseCheckpointInterval replaces the time between the checkpoints of a lease, unless it is 0.
	LeaseCheckpointInterval time.Duration
	// Backup changes what the archive actor reads and writes: its store, its list of chains and its source.
	Backup func(backupactor.Config) backupactor.Config
	// Store replaces the object store at --backup-url, and Install the files that --initial-restore writes.
	Store   objectstore.Store
	Install backuprules.Installer
	// OwnerSilence, unless nil, replaces continuous.Silence.
	OwnerSilence func(flush time.Duration) time.Duration
	// AutoBootstrap replaces the requests to peers and the backup URL of --initial-cluster-state=auto. Searching is given
	// the member actor when it begins to answer before its files are open.
	AutoBootstrap func(*member.AutoBootstrap)
	Searching     func(*member.Client)
	// Peer returns the member that answers a question at a peer URL, or nil. It may take time. Without it, a member that
	// has lost its database asks the network, and one that starts gets no answer.
	Peer func(peerURL string) *Troupe
	// PeerVersion, unless nil, returns the etcd version that a starting member is told by a peer that has answered.
	PeerVersion func(peerURL string) string
	// Waits makes Assemble wait as Run does while the files cannot be read or are withheld. Otherwise it fails then.
	Waits bool
}

// bootstrapper returns how a member without a WAL and without auto finds its cluster.
func bootstrapper(cfg *Config, peers *peerapi.Client, seams Seams) func(context.Context) (bootstrap.Plan, error) {
	return func(ctx context.Context) (bootstrap.Plan, error) {
		if s := seams.Simulation; s != nil {
			return bootstrap.Plan{Member: s.Identity.Member, Cluster: s.Identity.Cluster, Members: s.Members,
				Joining: cfg.InitialClusterState == "existing"}, nil
		}
		return bootstrap.For(ctx, cfg, peers, seams.Log)
	}
}

// waitApplied is the store's WaitApplied, which blocks its goroutine. A simulation must step until that is not needed.
func (t *Troupe) waitApplied(ctx context.Context, index proto.Index) error {
	for t.steps != nil && t.Store.State().Applied < index && ctx.Err() == nil {
		if !t.steps.Step() {
			return actors.ErrStopped
		}
	}
	return t.Store.WaitApplied(ctx, index)
}
