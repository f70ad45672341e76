package node

import (
	"context"
	"errors"
	"time"

	"troupe/cmd/node/internal/config"
	"troupe/gateway"
	"troupe/raftactor"
)

const (
	// drainMax bounds how long requests that were admitted may take after the stop signal.
	drainMax = 5 * time.Second
	// goAwayMax is the part of it in which new requests are still served, for clients that have not seen GOAWAY yet.
	// soleGoAwayMax replaces it for the only voter, whose clients have nowhere to go until it is back.
	goAwayMax     = 2 * time.Second
	soleGoAwayMax = 200 * time.Millisecond
	// relayHeartbeats is for how many heartbeat intervals, up to relayMax, a former leader stays to pass on proposals.
	// Followers send them to it until they hear of the new term, and nothing tells it when they have.
	relayHeartbeats = 3
	relayMax        = time.Second
	// removalGrace is how long a removed member runs on, so that the commit of its removal reaches the others and the
	// client that asked for it. etcd's number.
	removalGrace = time.Second
	// removedDrainMax replaces drainMax after that: a request that needs the cluster can no longer finish.
	removedDrainMax = 500 * time.Millisecond
)

// fail ends Run with an error; only the first one counts. It never waits.
func (t *Troupe) fail(err error) {
	select {
	case t.failed <- err:
	default:
	}
}

// shutDown stops a running member: it hands leadership over, lets clients finish, and stops the actors, the peer port
// among the last. cause is what ended it, nil for a signal. Being removed is a clean stop, as for etcd.
func (t *Troupe) shutDown(ctx context.Context, edge *gateway.Server, cause error) error {
	drain, planned := drainMax, cause == nil
	if errors.Is(cause, raftactor.ErrRemovedFromCluster) {
		t.log.Warn().Err(cause).Msg("server error")
		t.log.Warn().Str("data-dir", config.DataDir(&t.cfg)).Str("wal-dir", config.WalDirOf(&t.cfg)).
			Msg("data-dir used by this member must be removed")
		cause, drain = nil, removedDrainMax
		select {
		case <-time.After(removalGrace):
		case <-ctx.Done():
		}
	}
	began := time.Now()
	t.log.Info().AnErr("error", cause).AnErr("signal", context.Cause(ctx)).Msg("stopping")
	edge.SetStopping()
	t.stepDown()
	drained, cancel := context.WithTimeout(context.Background(), drain)
	defer cancel()
	if planned {
		t.goAway(drained, edge)
	}
	if err := edge.Stop(drained); err != nil {
		t.log.Warn().Err(err).Msg("requests were cut off")
	}
	t.stepDown() // another member that stops may have chosen this one meanwhile
	err := errors.Join(cause, t.Stop(context.Background()))
	t.log.Info().Str("took", time.Since(began).Round(time.Millisecond).String()).Msg("stopped")
	return err
}

// goAway sends the clients to the other members and serves them until they have left.
func (t *Troupe) goAway(ctx context.Context, edge *gateway.Server) {
	limit := soleGoAwayMax
	if t.hasOtherVoters() {
		limit = goAwayMax
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	edge.GoAway(ctx)
}

// stepDown hands leadership over, which saves the cluster an election timeout without a leader.
func (t *Troupe) stepDown() {
	if !t.Raft.Status().IsLeader() || !t.hasOtherVoters() {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*t.cfg.Election)
	defer cancel()
	t.log.Info().Msg("leadership transfer starting")
	switch err := t.Raft.StepDown(ctx); {
	case err == nil:
		leader := t.Raft.Status().Leader
		t.log.Info().Stringer("new-leader-member-id", leader).Str("new-leader-member-name", t.Membership().NameOf(leader)).
			Msg("leadership transfer finished")
		time.Sleep(min(relayHeartbeats*t.cfg.Heartbeat, relayMax))
	case errors.Is(err, raftactor.ErrBadTransferee):
		t.log.Info().Msg("skipped leadership transfer; no other voter is connected")
	default:
		t.log.Warn().Err(err).Msg("leadership transfer failed")
	}
}
