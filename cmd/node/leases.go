package node

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/actors"
	"troupe/leaseactor"
	"troupe/proto"
)

// leaseTable is the store's published lease table as the lease room reads it.
type leaseTable struct{ troupe *Troupe }

// Lease is part of leaseactor.Table.
func (l leaseTable) Lease(id proto.LeaseID) (proto.Lease, bool) {
	return l.troupe.Store.State().Lease(id)
}

// All is part of leaseactor.Table.
func (l leaseTable) All(f func(proto.Lease)) {
	l.troupe.Store.State().Leases(func(lease proto.Lease) bool {
		f(lease)
		return true
	})
}

// KeyCount is part of leaseactor.Table.
func (l leaseTable) KeyCount(id proto.LeaseID, most int) int {
	return l.troupe.Store.State().LeaseKeyCount(id, most)
}

// leaseProposer is raft as the lease room sees it.
type leaseProposer struct{ t *Troupe }

// ProposeInTerm is part of leaseactor.Proposer.
func (p leaseProposer) ProposeInTerm(t proto.Term, r *pb.InternalRaftRequest,
	answer actors.Reply[*proto.Result]) error {
	if r.LeaseRevoke != nil {
		r.Header = &pb.RequestHeader{AuthRevision: proto.ExpiryAuthRevision}
		// Members check a revocation's user at apply. The lease actor retries a refused one, which is stamped again.
		if p.t.Auth.Policy().Enabled() {
			r.Header.Username = "root"
		}
	}
	return p.t.own.ProposeInTerm(t, r, answer)
}

// spawnLeases starts the lease room. It decides who is primary by raft's published status.
func (t *Troupe) spawnLeases(seams Seams) (err error) {
	confirm := func(done func(error)) {
		answer := actors.ReplyTo(func(_ proto.Index, err error) { done(err) })
		if err := t.Raft.ReadIndexTo(answer); err != nil {
			done(err)
		}
	}
	cfg := leaseactor.Config{
		Table:           leaseTable{t},
		Proposer:        leaseProposer{t},
		Status:          t.Raft.Status,
		ConfirmLeader:   confirm,
		WaitApplied:     t.Store.WaitApplied,
		ElectionTimeout: t.cfg.Election,
		Checkpoint:      t.cfg.LeaseCheckpoint,
		WaitOnRenew:     t.cfg.WaitOnRenew,
		Metrics:         t.Registry,
		Log:             t.log,
	}
	if s := seams.Simulation; s != nil {
		cfg.ConfirmLeader = s.ReadIndex(confirm)
		cfg.CheckpointInterval = s.LeaseCheckpointInterval
	}
	t.Leases, err = leaseactor.Spawn(t.System, cfg)
	return err
}
