package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"troupe/actors"
	"troupe/cmd/internal/backup/archive"
	"troupe/cmd/node/internal/config"
	"troupe/cmd/node/internal/datafiles"
	"troupe/cmd/node/internal/firstrestore"
	"troupe/gateway/formation"
	"troupe/gateway/lobby"
	"troupe/gateway/member"
	"troupe/raftactor"
)

const (
	// uncheckedPause separates two attempts at an archive that the start could not read.
	uncheckedPause = 2 * time.Second
	// recheckPause separates two checks of a member that does not serve its data, and rechecksPerLine its log lines.
	recheckPause    = 10 * time.Second
	rechecksPerLine = 6
)

// withheld is why a member does not serve its data. It answers in the lobby in place of the member actor.
type withheld struct{ reason error }

func (w withheld) Error() string   { return lobby.Withheld + w.reason.Error() }
func (w withheld) Waiting() string { return w.Error() }

func (w withheld) Answer(context.Context, formation.Question) (*formation.Answer, error) {
	return nil, errors.New(lobby.Withheld + "its /readyz says why")
}

// awaitOwnHistory keeps a member with auto out of raft while its data is another member's, superseded by a restore, or
// an old copy of a sole member's.
func (t *Troupe) awaitOwnHistory(ctx context.Context, f *datafiles.Files, seams Seams) error {
	// The member actor reports the other states, and does not run yet.
	state := prometheus.NewGauge(prometheus.GaugeOpts{Name: "troupe_member_state",
		Help: "1 for the state that the member is in.", ConstLabels: prometheus.Labels{"state": "withheld"}})
	if err := t.Registry.Register(state); err != nil {
		return err
	}
	if t.cfg.InitialClusterState != config.StateAuto {
		t.otherOwner = f.CheckOwner(&t.cfg)
		return nil
	}
	reason := t.objection(ctx, f)
	if reason == nil {
		return nil
	} else if seams.sockets == nil {
		return withheld{reason}
	}
	state.Set(1)
	defer state.Set(0)
	closeLobby := t.openLobby(lobby.New(), withheld{reason}, seams.sockets)
	for checks := 0; reason != nil; checks++ {
		if checks%rechecksPerLine == 0 {
			t.log.Error().Err(reason).Msg("this member does not serve its data")
		}
		if actors.Pause(ctx, recheckPause) != nil {
			return errors.Join(ctx.Err(), closeLobby())
		}
		now := t.objection(ctx, f)
		if !isBehind(reason) || !t.historyUnchecked { // an outage of the store does not bring the data up to date
			reason = now
		}
	}
	return closeLobby()
}

// checkOwner looks names up only for a member that it could keep down.
func (t *Troupe) checkOwner(ctx context.Context, f *datafiles.Files) error {
	err := f.CheckOwner(&t.cfg)
	if err == nil || t.steps != nil {
		return err
	}
	still, unknown := f.StillAtItsAddress(ctx, &t.cfg, net.DefaultResolver)
	if still {
		return nil
	}
	if unknown != nil {
		return fmt.Errorf("it is not known whether its stored peer URL leads here (%w). If it does not, %w", unknown, err)
	}
	return err
}

// objection returns why the data must not serve, or nil. An archive that cannot be read keeps no member down.
func (t *Troupe) objection(ctx context.Context, f *datafiles.Files) error {
	t.otherOwner = t.checkOwner(ctx, f)
	if t.otherOwner != nil || t.backup == nil {
		return t.otherOwner
	}
	cluster := f.Meta.Cluster
	sole := solePosition(f)
	err := t.readArchive(ctx, func(ctx context.Context, b *firstrestore.Backup) error {
		chains, err := archive.Archive{Store: b.Store}.ChainNames(ctx)
		if err == nil {
			err = b.Check(ctx, cluster, chains)
		}
		if err == nil && sole != nil {
			err = t.checkReverted(ctx, b, *sole)
		}
		return err
	})
	t.historyUnchecked = err != nil && !firstrestore.IsSuperseded(err) && !isBehind(err)
	if !t.historyUnchecked {
		return err
	}
	t.log.Warn().Err(err).Msg("cannot read the backup, so it is checked later whether a restore has replaced this data")
	return t.backup.LastVerdict(cluster)
}

// readArchive runs a check that delays the start.
func (t *Troupe) readArchive(ctx context.Context, check func(context.Context, *firstrestore.Backup) error) error {
	if t.steps != nil { // a simulation has no other goroutines
		return check(ctx, t.backup)
	}
	return t.backup.WhileAnswering(ctx, check)
}

// historyChecks makes up for a check that the start had to leave out. The archive actor checks too before it writes,
// but it does nothing on a member that lacks a quorum, or whose store is read-only.
func (t *Troupe) historyChecks() []member.Duty {
	if !t.historyUnchecked {
		return nil
	}
	checked := false
	return []member.Duty{{Name: "check the backup", Every: uncheckedPause, StuckAfter: actors.Never, Always: true,
		Run: func(ctx context.Context) {
			if !checked {
				chains, err := archive.Archive{Store: t.backup.Store}.ChainNames(ctx)
				checked = err == nil && t.checkHistory(ctx, chains) == nil
			}
		}}}
}

// checkHistory stops a running member that finds its data superseded.
func (t *Troupe) checkHistory(ctx context.Context, chains []string) error {
	err := t.backup.Check(ctx, t.Meta.Cluster, chains)
	if firstrestore.IsSuperseded(err) {
		t.Member.Fail(withheld{err})
	}
	return err
}

// expelled drops raft's advice to replace the member whose data this is, if that is another member.
func (t *Troupe) expelled(err error) {
	if t.otherOwner != nil && errors.Is(err, raftactor.ErrDataRolledBack) {
		err = fmt.Errorf("%w: %w", raftactor.ErrDataRolledBack, t.otherOwner)
	}
	t.Member.Fail(err)
}
