package applyactor

import (
	"errors"
	"slices"

	"github.com/rs/zerolog"

	"troupe/actors"
	"troupe/proto"
	"troupe/raftactor/internal/limits"
	"troupe/raftactor/internal/membership"
	"troupe/raftactor/internal/raftcore"
	"troupe/raftactor/internal/rafterr"
	"troupe/raftactor/internal/v2request"
)

// Machine is the state machine: the store. It executes batches in the order in which it gets them, publishes the state
// after each, tells Client.Applied, and answers the commands' waiters.
type Machine interface {
	// Apply takes over the batch and never waits. It cannot be refused for want of room: at most
	// limits.BatchesOutstandingMax batches, of at most limits.CommittedBytesMax and one entry, are not published. After an
	// error the batch is still the caller's.
	Apply(b *proto.Batch) error
	// Install never waits and is ordered behind the batches given before. The machine renames the snapshot over its
	// database, publishes that state and tells Client.Applied; it is given nothing else until then.
	Install(*proto.Install) error
}

// applyActor is the shell of the apply actor.
type applyActor struct {
	core    Core
	machine Machine
	log     zerolog.Logger
	// tell gives raft a conf change, or a membership.
	tell           func(raftcore.Message)
	warnedOfV2Keys bool
	// snapshotsHeld is what raft was last told.
	snapshotsHeld bool
	// machineLost says that works only change the membership.
	machineLost bool
}

// Start is part of actors.Behavior.
func (a *applyActor) Start(actors.Self[*raftcore.ApplyWork]) error { return nil }

// Handle applies works in order. Conf changes are told to raft before the batch they are in is handed on, because the
// store's word that the batch is published lets raft's applied index move.
func (a *applyActor) Handle(_ actors.Self[*raftcore.ApplyWork], works []*raftcore.ApplyWork) {
	for _, w := range works {
		if err := a.execute(w); err != nil {
			actors.Must(errors.Is(err, actors.ErrStopped) || errors.Is(err, rafterr.ErrStopped),
				"the state machine refused a batch within its credit: %v", err)
			w.Abort(err)
		}
		if a.machineLost && a.core.next > 0 {
			a.tell(&raftcore.Skipped{Index: proto.Index(a.core.next - 1)})
		}
	}
}

// execute hands one work to the machine.
func (a *applyActor) execute(w *raftcore.ApplyWork) error {
	if w.MachineLost {
		a.machineLost = true
		return nil
	}
	if w.Install != nil {
		return a.install(w.Install)
	}
	before := a.core.Membership
	batch, changes := a.core.apply(w)
	if !a.warnedOfV2Keys && a.core.v2Keys.Any() {
		a.warnedOfV2Keys = true
		a.log.Warn().Msg("the raft log writes v2 keys, which troupe does not store: if any still exist, copy them from an " +
			"etcd member and delete them before troupe leads, and turn --enable-v2 off")
	}
	if a.snapshotsHeld != a.core.holdsSnapshots() {
		a.snapshotsHeld = !a.snapshotsHeld
		a.tell(&raftcore.HoldSnapshots{Held: a.snapshotsHeld})
	}
	a.sayVersions(before, a.core.Membership)
	for _, c := range changes {
		if errors.Is(c.Err, rafterr.ErrTooManyLearners) {
			a.log.Warn().Err(c.Err).Uint64("index", uint64(c.Index)).Int("max-learners", a.core.LearnersMax).
				Msg("refused a committed membership change; --max-learners must be equal on all members")
		}
		a.tell(c)
	}
	if a.core.Membership != before {
		a.logMembers(before, a.core.Membership)
		a.tell(&raftcore.MembersChanged{Membership: a.core.Membership})
	}
	if a.machineLost {
		return rafterr.ErrStopped
	}
	return a.machine.Apply(batch)
}

// logMembers logs who has joined, left, moved or been promoted.
func (a *applyActor) logMembers(before, now *proto.Membership) {
	line := func(m *proto.Member, text string) {
		a.log.Info().Stringer("member-id", m.ID).Str("member-name", m.Name).Strs("peer-urls", m.PeerURLs).
			Bool("is-learner", m.IsLearner).Msg(text)
	}
	for i := range before.Members {
		if m := &before.Members[i]; now.Member(m.ID) == nil {
			line(m, "removed member")
		}
	}
	for i := range now.Members {
		switch m, was := &now.Members[i], before.Member(now.Members[i].ID); {
		case was == nil:
			line(m, "added member")
		case was.IsLearner != m.IsLearner:
			line(m, "promote member")
		case !slices.Equal(was.PeerURLs, m.PeerURLs):
			line(m, "updated member")
		}
	}
}

// Stop is part of actors.Behavior.
func (a *applyActor) Stop() {}

// sayVersions writes the lines about what has happened to the versions of the cluster.
func (a *applyActor) sayVersions(before, now *proto.Membership) {
	if before == now {
		return
	}
	switch {
	case before.ClusterVersion == now.ClusterVersion:
	case before.ClusterVersion == "":
		a.log.Info().Str("cluster-version", now.ClusterVersion).Msg("set initial cluster version")
	default:
		a.log.Info().Str("from", before.ClusterVersion).Str("to", now.ClusterVersion).Msg("updated cluster version")
	}
	switch {
	case before.DowngradeTarget == now.DowngradeTarget:
	case now.DowngradeTarget != "":
		a.log.Info().Str("target-version", now.DowngradeTarget).Str("cluster-version", now.ClusterVersion).
			Msg("a downgrade of the cluster is enabled: do not replace a member before it says that it is ready to downgrade")
	case membership.VersionLess(before.DowngradeTarget, a.core.Version):
		a.log.Info().Str("target-version", before.DowngradeTarget).Str("cluster-version", now.ClusterVersion).
			Msg("the downgrade of the cluster is cancelled: no member may be replaced by one of the target version any more")
	default:
		a.log.Info().Str("target-version", before.DowngradeTarget).Str("cluster-version", now.ClusterVersion).
			Msg("the downgrade of the cluster is over")
	}
}

// applyPolicy refuses what is beyond the credit, which cannot happen.
var applyPolicy = actors.Batch[*raftcore.ApplyWork](
	actors.Bound{Messages: limits.ApplyInboxMessagesMax, Bytes: limits.ApplyInboxBytesMax},
	actors.Bound{Messages: 1, Bytes: limits.ApplyInboxBytesMax},
)

// Spawn starts the apply actor.
func Spawn(sys *actors.System, core Core, machine Machine, log zerolog.Logger,
	tell func(raftcore.Message)) (actors.Ref[*raftcore.ApplyWork], error) {
	return sys.Spawn(actors.Spec[*raftcore.ApplyWork]{
		Name:   "raft/apply",
		Policy: applyPolicy,
		Behavior: func() actors.Behavior[*raftcore.ApplyWork] {
			return &applyActor{core: core, machine: machine, log: log, tell: tell}
		},
		OnPanic: actors.FailStop,
		Pinned:  true,
	})
}

// install switches apply and the machine to a snapshot.
func (a *applyActor) install(s *proto.Install) error {
	a.log.Info().Uint64("incoming-leader-snapshot-index", uint64(s.Index)).
		Uint64("incoming-leader-snapshot-term", uint64(s.Term)).Msg("applying snapshot")
	a.sayVersions(a.core.Membership, s.Membership)
	a.core.Membership, a.core.next, a.core.installed = s.Membership, uint64(s.Index)+1, true
	a.core.v2Keys = v2request.Keys{}
	a.tell(&raftcore.MembersChanged{Membership: s.Membership})
	if a.machineLost {
		return nil
	}
	return a.machine.Install(s)
}
