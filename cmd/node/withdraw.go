package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"troupe/actors"
	"troupe/cmd/node/autobootstrap"
	"troupe/cmd/node/internal/config"
	"troupe/cmd/node/internal/peers"
	"troupe/cmd/node/internal/repair"
	"troupe/cmd/node/internal/start"
	"troupe/cmd/node/member"
	"troupe/proto"
	"troupe/raftactor"
	"troupe/storeactor"
)

// A running member withdraws from service in two cases. It stops most of its actors, but its process keeps running for
// as long as the cluster needs it.
//
//   - The member is detached: its files were deleted, moved or mounted over, so the next start would not find them. The
//     member leaves raft, so that it acknowledges no more writes. It still serves snapshots, because its open database
//     may be the only copy of the data.
//   - The member's database is corrupt or unreadable. The member applies no more entries. It stays in raft, because its
//     WAL is intact.

// These lists name the shutdown phases (see phases.go) whose actors keep running when a member withdraws from service.
var (
	keptWhenDetached = []string{"member", "auth", "watch", "store", "audit"}
	keptWhenDamaged  = slices.Concat(keptWhenDetached, []string{"compare", "raft", "transport"})
)

// withdrawal tracks the partial stop with which a member withdraws from service. That stop runs at most once, and never
// after the member's final stop has begun.
type withdrawal struct {
	once    sync.Once
	running atomic.Bool
	// kept names the phases that the withdrawal has left running. It is nil if there was no withdrawal. Read it only after
	// once.Do has returned.
	kept []string
}

// withdraw implements the task member.Withdraw. It hands leadership over, and stops the actors that a detached or
// damaged member must not run.
func (t *Troupe) withdraw(ctx context.Context) error {
	if !t.Serving.Detached() {
		t.Raft.LoseMachine() // raft hands leadership over by itself, when another member can take it
	} else if t.Raft.Status().IsLeader() && t.hasOtherVoters() {
		limited, cancel := context.WithTimeout(ctx, 2*t.cfg.Election)
		// stepDown logs its own failure. After a failure, the other members elect a leader, or raft retries the transfer.
		_ = t.stepDown(limited)
		cancel()
	}
	w := &t.withdrawal
	w.once.Do(func() {
		w.running.Store(true)
		defer w.running.Store(false)
		w.kept = keptWhenDamaged
		if t.Serving.Detached() {
			w.kept = keptWhenDetached
		}
		phases := slices.DeleteFunc(t.phases(), func(p actors.Phase) bool { return slices.Contains(w.kept, p.Name) })
		if err := actors.StopInOrder(context.WithoutCancel(ctx), phases, t.log); err != nil {
			t.log.Warn().Err(err).Msg("could not withdraw from service cleanly")
		}
	})
	return nil
}

// remaining returns the shutdown phases that the final stop still has to run. A withdrawal, the partial stop of a
// member whose files are corrupt or gone, may have run the others. If a withdrawal is in progress, remaining waits for
// it to finish. If none has begun, remaining prevents one from beginning. A simulation cannot block, so there remaining
// runs the actors with steps instead of waiting.
func (w *withdrawal) remaining(phases []actors.Phase, steps actors.Stepping) []actors.Phase {
	for steps != nil && w.running.Load() {
		if !steps.Step() {
			break
		}
	}
	w.once.Do(func() {})
	if w.kept == nil {
		return phases
	}
	return slices.DeleteFunc(phases, func(p actors.Phase) bool { return !slices.Contains(w.kept, p.Name) })
}

// replaceableCheck returns the function for the task member.CheckReplaceable, which a member runs repeatedly after it
// has stopped serving because its files are corrupt, unreadable or no longer at their paths. The function returns nil
// while the member must keep running, and otherwise an error that explains why the member may stop.
func (t *Troupe) replaceableCheck(seams Seams) func(context.Context) error {
	database := &start.Rereader{Disk: seams.Disk, Path: config.FilePathOf(&t.cfg)}
	relief := &peers.Relief{Client: t.peers, Self: t.Meta, Timeout: config.RequestTimeout(&t.cfg),
		Lag: 2 * t.cfg.Election, Ask: peers.AnyOtherVoter, Raft: t.Raft.Status}
	if s := seams.Simulation; s != nil && s.Peer != nil {
		relief.Client, relief.Ask = simulatedPeers(s.Peer), askInTurn
	}
	return func(ctx context.Context) error {
		if t.Serving.Detached() {
			return t.checkDetached(ctx)
		}
		t.forecastDisk(seams)
		failure := t.Store.Damage()
		if errors.Is(failure, storeactor.ErrFileUnreadable) && database.Readable() {
			return fmt.Errorf("%w. It can be read again", failure)
		}
		if relief.Check(ctx, t.Raft.Members()) {
			return fmt.Errorf("%w. The other members have a quorum without this one", failure)
		}
		return nil
	}
}

// forecastDisk records the WAL's growth and the free space on its disk, to estimate when that disk will be full. A
// member with a corrupt database takes no raft snapshots, so its WAL only grows.
func (t *Troupe) forecastDisk(seams Seams) {
	free := seams.Disk.FreeBytes(config.WalDirOf(&t.cfg))
	if t.Raft.Status().LogFull {
		free = 0
	}
	t.forecast.Observe(t.System.Clock().Now(), t.Raft.AppendedBytes(), free)
}

// checkDetached runs on a detached member, which has left raft because its files are no longer at their paths. It
// returns an error if the member should stop, so that it can be started again. That is the case if the paths lead to
// the member's files again, or to replacements that have stopped changing. If automatic repair is enabled
// (--initial-cluster-state=auto), it is also the case if the other members have a quorum without this one.
// checkDetached asks them through the endpoint of package autobootstrap.
//
// A detached member does not respond to its peers, so it does not count towards the quorum in their checks. So if all
// members lose their directories, a quorum of them keeps running. For example, m1 is detached first, and stops because
// m2 and m3 still serve. If m2 and m3 are then detached too, neither finds a quorum without itself, so neither stops.
func (t *Troupe) checkDetached(ctx context.Context) error {
	if err := t.place.CheckRefilled(); err != nil || !repair.Enabled(&t.cfg) {
		return err
	}
	var urls []string
	for _, m := range t.Membership().Members {
		if m.ID != t.Meta.Member {
			urls = append(urls, m.PeerURLs...)
		}
	}
	question := autobootstrap.Question{Purpose: autobootstrap.Inspect, From: autobootstrap.Identity{ID: t.Meta.Member,
		Name: t.cfg.Name}}
	replies := autobootstrap.AskAll(ctx, t.peerHTTP, urls, question, config.RequestTimeout(&t.cfg))
	if !autobootstrap.QuorumWithout(t.Meta.Member, t.Meta.Cluster, replies) {
		return nil
	}
	return errors.New("this member's files are no longer at their path. The other members have a quorum and all data, " +
		"so start it again to let it rejoin")
}

// report passes a fault that the store or raft has found in the member's files to the member actor. It is
// storeactor.Config.Found and raftactor.Config.Found.
func (t *Troupe) report(f proto.Finding) {
	var cause error
	if f.Kind == proto.DatabaseDamaged || f.Kind == proto.FileUnreadable {
		cause = t.Store.Damage()
	}
	t.Member.Report(f, cause)
}

// failStop stops the member when raft reports that the member must exit. It is raftactor.Config.Expelled.
//
// For ErrDataRolledBack, raft's error advises replacing the member that the data belongs to. If the data directory
// belongs to another member than the flags describe, that advice would name the wrong member, so failStop reports the
// mix-up instead.
func (t *Troupe) failStop(err error) {
	if errors.Is(err, raftactor.ErrUnknownLeader) {
		t.contradicted(err)
		return
	}
	if !errors.Is(err, raftactor.ErrDataRolledBack) {
		t.Member.Fail(err)
		return
	}
	if t.otherOwner != nil {
		err = fmt.Errorf("%w: %w", raftactor.ErrDataRolledBack, t.otherOwner)
	} else {
		err = fmt.Errorf("%w. %s", err, config.WithoutQuorum)
	}
	t.Member.Report(proto.Finding{Kind: proto.RolledBack, File: config.WalDirOf(&t.cfg), Reason: err.Error(),
		Evidence: t.Meta.Member.String()}, err)
}

func (t *Troupe) registerWithdrawalMetrics() error {
	lasts := prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "troupe_disk_full_in_seconds",
		Help: "How long the WAL's disk lasts at the last ten minutes' growth, while the member only votes; otherwise NaN."},
		t.forecast.Seconds)
	return errors.Join(t.Registry.Register(damagedGauge(t.Member)), t.Registry.Register(lasts))
}

func damagedGauge(m *member.Client) prometheus.Collector {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "troupe_data_damaged",
		Help: "1 while this member does not serve because its files are damaged or no longer at their path."},
		func() float64 {
			if s := m.State(); s == member.Repairing || s == member.Damaged || s == member.Detached {
				return 1
			}
			return 0
		})
}
