package gateway

import (
	"context"

	"troupe/actors"
	"troupe/gateway/member"
	"troupe/gateway/serving"
	"troupe/proto"
)

// This file serves programs that make a Server without package node, which leave Config.Serving empty.

func (s *Server) ownState() *serving.State {
	return serving.New(serving.Config{Raft: s.cfg.Raft, WhileLeader: s.raft.WhileLeader,
		WaitApplied: s.cfg.Store.WaitApplied, ElectionTimeout: s.cfg.ElectionTimeout, RequestTimeout: s.cfg.RequestTimeout})
}

// spawnMember runs a member actor that only decides readiness, from SetReady until Drain.
func (s *Server) spawnMember() error {
	cfg := &s.cfg
	m, err := member.Spawn(actors.NewSystem(actors.Config{Name: "gateway", Log: cfg.Log}), member.Config{
		Serving: s.state, Observe: s.facts, Confirm: s.confirm, PeerApplied: cfg.PeerApplied,
		Tasks:    map[member.Task]func(context.Context) error{member.Prepare: s.awaitSetReady},
		Election: cfg.ElectionTimeout, RequestTimeout: cfg.RequestTimeout, HideLearner: cfg.HideLearner, Log: cfg.Log,
	})
	if err != nil {
		return err
	}
	m.Begin(nil)
	s.background.Go(func() {
		<-s.state.Lifetime.Done()
		_ = m.Stop(context.Background()) // fails only with its context
	})
	return nil
}

func (s *Server) awaitSetReady(ctx context.Context) error {
	select {
	case <-s.state.WhenReady():
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (s *Server) facts() member.Facts {
	cfg, state := &s.cfg, s.cfg.Store.State()
	return member.Facts{Raft: cfg.Raft.Status(), Members: state.Membership, Applied: state.Applied,
		SyncingVote: cfg.SyncingVote != nil && cfg.SyncingVote(), DatabaseBlocked: s.store.FileStatus().Crowded(),
		MayServeAlone: cfg.MayServeAlone != nil && cfg.MayServeAlone()}
}

func (s *Server) confirm(ctx context.Context) (proto.Index, error) {
	switch {
	case s.cfg.ProbeQuorum:
		return s.cfg.Raft.ReadIndex(ctx)
	case s.cfg.Raft.Status().Leader == 0:
		return 0, ErrNoLeader
	}
	return 0, nil
}
