package node

import (
	"context"
	"errors"
	"fmt"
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
	"troupe/proto"
	"troupe/raftactor"
)

const (
	// archiveSilenceMax is how long a start waits for the first answer of the object store.
	archiveSilenceMax = 2 * time.Second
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

// awaitOwnHistory keeps a member with auto out of raft while its data is another member's, or superseded by a restore.
func (t *Troupe) awaitOwnHistory(ctx context.Context, f *datafiles.Files, seams Seams) error {
	// The member actor reports the other states, and does not run yet.
	state := prometheus.NewGauge(prometheus.GaugeOpts{Name: "troupe_member_state",
		Help: "1 for the state that the member is in.", ConstLabels: prometheus.Labels{"state": "withheld"}})
	if err := t.Registry.Register(state); err != nil {
		return err
	}
	t.otherOwner = f.CheckOwner(&t.cfg)
	if t.cfg.InitialClusterState != config.StateAuto {
		return nil
	}
	reason := t.objection(ctx, f.Meta.Cluster)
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
		reason = t.objection(ctx, f.Meta.Cluster)
	}
	return closeLobby()
}

// objection returns why the data must not serve, or nil. An archive that cannot be read keeps no member down.
func (t *Troupe) objection(ctx context.Context, cluster proto.ClusterID) error {
	if t.otherOwner != nil || t.backup == nil {
		return t.otherOwner
	}
	var chains []string
	err := t.within(ctx, archiveSilenceMax, func(ctx context.Context) (err error) {
		chains, err = archive.Archive{Store: t.backup.Store}.ChainNames(ctx)
		return err
	})
	if err == nil {
		err = t.within(ctx, findArchiveTimeout, func(ctx context.Context) error {
			return t.backup.Check(ctx, cluster, chains)
		})
	}
	t.historyUnchecked = err != nil && !firstrestore.IsSuperseded(err)
	if !t.historyUnchecked {
		return err
	}
	t.log.Warn().Err(err).Msg("cannot read the backup, so it is checked later whether a restore has replaced this data")
	return t.backup.LastVerdict()
}

// within does not wait for a call beyond its limit, because one that is blocked in a file system ignores its context.
func (t *Troupe) within(ctx context.Context, limit time.Duration, call func(context.Context) error) error {
	if t.steps != nil { // a simulation has no other goroutines
		return call(ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	done := make(chan error, 1)
	go func() { done <- call(ctx) }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return fmt.Errorf("no answer from %s within %v", t.backup.Store, limit)
	}
}

// historyChecks makes up for a check that the start had to leave out. The archive actor checks too before it writes,
// but it does nothing on a member that lacks a quorum, or whose store is read-only.
func (t *Troupe) historyChecks() []member.Duty {
	if !t.historyUnchecked {
		return nil
	}
	checked := false
	return []member.Duty{{Name: "check the backup", Every: archiveSilenceMax, StuckAfter: actors.Never, Always: true,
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
