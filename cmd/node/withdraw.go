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

// A running member withdraws from service in two cases, and then stays for as long as the cluster needs it:
//
//   - It is detached: its files have left their path, so the next start would not find them. It leaves raft, so that it
//     acknowledges nothing more. Its open database may be the only copy, so it still serves a snapshot.
//   - Its database is damaged or unreadable. It applies nothing more, but its WAL is sound, so it stays in raft.

// The phases that a member does not stop when it withdraws.
var (
	keptWhenDetached = []string{"member", "auth", "watch", "store", "audit"}
	keptWhenDamaged  = slices.Concat(keptWhenDetached, []string{"compare", "raft", "transport"})
)

// withdrawal runs at most once, and not after the final stop has begun.
type withdrawal struct {
	once    sync.Once
	running atomic.Bool
	// kept are the phases that it has left running, or nil if it has not run. It may be read after once.
	kept []string
}

// withdraw is member.Withdraw.
func (t *Troupe) withdraw(ctx context.Context) error {
	if !t.Serving.Detached() {
		t.Raft.LoseMachine() // raft hands leadership over by itself, when another member can take it
	} else if t.Raft.Status().IsLeader() && t.hasOtherVoters() {
		limited, cancel := context.WithTimeout(ctx, 2*t.cfg.Election)
		_ = t.stepDown(limited) // it logs a failure, after which the others elect a leader, or raft tries again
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

// remaining returns the phases that the withdrawal has left, after waiting for it or ruling it out. A simulation
// must step instead of waiting.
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

// replaceableCheck returns member.CheckReplaceable.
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

// forecastDisk notes the growth of a WAL that no snapshot shortens any more.
func (t *Troupe) forecastDisk(seams Seams) {
	free := seams.Disk.FreeBytes(config.WalDirOf(&t.cfg))
	if t.Raft.Status().LogFull {
		free = 0
	}
	t.forecast.Observe(t.System.Clock().Now(), t.Raft.AppendedBytes(), free)
}

// checkDetached asks through formation. A detached member does not answer its peers, so if all lose their directories,
// the last quorum among them stays.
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

// report is storeactor.Config.Found and raftactor.Config.Found.
func (t *Troupe) report(f proto.Finding) {
	var cause error
	if f.Kind == proto.DatabaseDamaged || f.Kind == proto.FileUnreadable {
		cause = t.Store.Damage()
	}
	t.Member.Report(f, cause)
}

// failStop is raftactor.Config.FailStop. It drops raft's advice to replace the member whose data this is, if that is
// another member.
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
