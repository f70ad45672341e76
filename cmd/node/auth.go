package node

import (
	"context"
	"fmt"
	"math"
	"path/filepath"
	"time"

	"troupe/authactor"
	"troupe/authactor/audit"
	"troupe/cmd/internal/fatal"
	"troupe/cmd/internal/realpath"
	"troupe/cmd/node/internal/config"
	"troupe/proto"
)

// prepareAuth reads the token keys and starts the audit log. It runs before the data directory is opened.
func (t *Troupe) prepareAuth() (err error) {
	if t.tokens, err = authactor.LoadTokenOptions(t.cfg.AuthToken); err != nil {
		return fatal.Mark(fmt.Errorf("--auth-token: %w", err))
	}
	for _, warning := range t.tokens.Warnings {
		t.log.Warn().Msg("--auth-token: " + warning)
	}
	if len(t.tokens.Ignored) > 0 {
		t.log.Warn().Strs("options", t.tokens.Ignored).Msg("--auth-token has unknown options, which are ignored")
	}
	if t.cfg.AuditLog == "" {
		return nil
	}
	if dir := config.DataDir(&t.cfg); realpath.Of(dir) == realpath.Of(filepath.Dir(t.cfg.AuditLog)) {
		if err := config.EnsureDir(dir); err != nil {
			return err
		}
	}
	t.audit, err = audit.Spawn(t.System, audit.Config{
		Path: t.cfg.AuditLog, MaxBytes: t.cfg.AuditLogMaxBytes, Metrics: t.Registry, Logger: t.log,
	})
	if err != nil {
		return fmt.Errorf("--audit-log: %w", err)
	}
	return nil
}

func (t *Troupe) spawnAuth() (err error) {
	t.Auth, err = authactor.Spawn(t.System, authactor.Config{
		State: t.authState, CatchUp: t.catchUp, Tokens: t.tokens, BcryptCost: int(config.BcryptCost(&t.cfg)),
		SimpleTokenTTL: time.Duration(min(t.cfg.AuthTokenTTL, math.MaxInt32)) * time.Second,
		Metrics:        t.Registry, Logger: &t.log,
	})
	return err
}

func (t *Troupe) authState() (*authactor.Policy, proto.Index) {
	state := t.Store.State()
	policy, _ := state.Auth.(*authactor.Policy)
	return policy, state.Applied
}

// catchUp is authactor.Config.CatchUp: it waits until the entry at index is applied. If index is beyond this member's
// commit index, the entry may not exist at all, so catchUp waits for one linearizable read instead.
func (t *Troupe) catchUp(ctx context.Context, index proto.Index) error {
	return t.Serving.LimitWait(ctx, time.Now(), func(ctx context.Context) error {
		if index <= t.Raft.Status().Commit {
			return t.Store.WaitApplied(ctx, index)
		}
		return localMember{t}.Linearize(ctx)
	})
}

// requireRoot returns an error unless token grants root access. It is for calls that another member has forwarded.
func (t *Troupe) requireRoot(ctx context.Context, token string) (err error) {
	var who proto.Identity
	if token != "" {
		if who, err = t.Auth.Identify(ctx, token); err != nil {
			return err
		}
	}
	return t.Auth.Policy().CheckRoot(who)
}

// stopAudit writes the pending records of the audit log, and stops it. If the audit log's disk is stalled, stopAudit
// only logs that, so that the shutdown does not fail.
func (t *Troupe) stopAudit(ctx context.Context) error {
	if err := t.audit.Stop(ctx); err != nil {
		t.log.Error().Err(err).Msg("the audit log is stalled; its last records are lost")
	}
	return nil
}
