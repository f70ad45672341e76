package node

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/membershippb"
	protobuf "google.golang.org/protobuf/proto"

	"troupe/raftactor"
)

// joinRetryPause is the pause after a refused proposal at start; refusals come from an election that is under way.
// joinWarningPause is the time between two lines about that.
const (
	joinRetryPause   = 50 * time.Millisecond
	joinWarningPause = 5 * time.Second
)

// join publishes this member's name and client URLs through the log and settles the cluster version. The member is
// ready only afterwards: an entry of its own has been applied then, so no read can be answered from the state before
// the restart.
func (t *Troupe) join(ctx context.Context) error {
	attributes := &pb.InternalRaftRequest{ClusterMemberAttrSet: &membershippb.ClusterMemberAttrSetRequest{
		Member_ID: uint64(t.Meta.Member),
		MemberAttributes: &membershippb.Attributes{
			Name: t.cfg.Name, ClientUrls: URLStrings(t.cfg.AdvertiseClientURLs),
		},
	}}
	if err := t.proposeUntilDone(ctx, attributes); err != nil {
		return err
	}
	return t.Versions.Settle(ctx)
}

// mayServeAlone is gateway.Config.MayServeAlone. A member that lacks its own client URLs has never caught up: its data
// is an arbitrary part of the history, possibly from before authentication was enabled. A sole voter needs nobody else
// to become ready.
func (t *Troupe) mayServeAlone() bool {
	if !t.dataChecked.Load() || !t.hasOtherVoters() {
		return false
	}
	state := t.Store.State()
	self := state.Membership.Member(t.Meta.Member)
	return self != nil && len(self.ClientURLs) > 0 && state.Applied >= t.Raft.Status().Commit
}

// proposeOnce makes one attempt. A proposal that is forwarded to a leader is lost if that leader goes, so the attempt
// ends with the term instead of waiting for the request timeout.
func (t *Troupe) proposeOnce(ctx context.Context, r *pb.InternalRaftRequest) error {
	attempt, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var term atomic.Uint64
	defer t.System.Every(t.cfg.Heartbeat, func() {
		if s := t.Raft.Status(); s.Leader != 0 && !term.CompareAndSwap(0, uint64(s.Term)) && term.Load() != uint64(s.Term) {
			cancel(raftactor.ErrTimeoutLeaderFail)
		}
	})()
	end := t.timer.start(r)
	_, err := t.Raft.Propose(attempt, r)
	end(err)
	return err
}

// explainNoLeader advises --force-new-cluster only if no peer is known to be running: it would split the cluster.
func (t *Troupe) explainNoLeader() string {
	if t.transport != nil {
		if obstacle := t.transport.Obstacle(); obstacle != "" {
			return "this member cannot reach a leader: " + obstacle
		}
	}
	return "there is no leader: start a majority of the voters; only if they are lost for good, " +
		"--force-new-cluster makes this member the only one again"
}

// proposeUntilDone repeats a proposal that may be applied twice without harm until it was applied, ctx ends, or it is
// refused for a reason that time does not change.
func (t *Troupe) proposeUntilDone(ctx context.Context, r *pb.InternalRaftRequest) error {
	warned := time.Now() // an election or a snapshot may cost a healthy start its first attempt
	for {
		err := t.proposeOnce(ctx, protobuf.CloneOf(r))
		switch {
		case err == nil || ctx.Err() != nil || errors.Is(err, raftactor.ErrStopped):
			return err
		case errors.Is(err, raftactor.ErrInvalidRequest) || errors.Is(err, raftactor.ErrRequestTooLarge):
			return fmt.Errorf("publish this member's name and URLs to the cluster: %w", err)
		case time.Since(warned) >= joinWarningPause:
			warned = time.Now()
			line := t.log.Warn().Err(err)
			if t.Raft.Status().Leader == 0 {
				line = line.Str("hint", t.explainNoLeader())
			}
			line.Msg("could not publish this member to the cluster yet, trying again")
		}
		select {
		case <-time.After(joinRetryPause):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
