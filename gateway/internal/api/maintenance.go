package api

import (
	"context"
	"fmt"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"troupe/gateway/internal/rpcerr"
	"troupe/gateway/internal/telemetry"
	"troupe/gateway/serving"
	"troupe/proto"
	"troupe/storeactor"
)

const (
	// catchUpWait is how long a call that can do with local state waits for a linearizable read.
	catchUpWait = 500 * time.Millisecond
)

// alarm lists, raises or clears alarms. Listing is a read and does not go through the log, as etcd's does: it must work
// when nothing can be written.
func (s *Server) alarm(ctx context.Context, r *pb.AlarmRequest) (any, error) {
	_, known := pb.AlarmType_name[int32(r.Alarm)]
	switch r.Action {
	case pb.AlarmRequest_GET:
		if err := s.refreshAlarms(ctx); err != nil {
			return nil, err
		}
		state, err := s.cfg.Guard.State(ctx, "Alarm")
		if err != nil {
			return nil, err
		}
		out := &pb.AlarmResponse{Header: s.pbHeader(state.Revision)}
		for _, a := range state.Alarms {
			if r.Alarm == pb.AlarmType_NONE || r.Alarm == a.Alarm {
				out.Alarms = append(out.Alarms, a)
			}
		}
		return out, nil
	case pb.AlarmRequest_ACTIVATE:
		if known {
			return s.write(ctx, &pb.InternalRaftRequest{Alarm: r})
		}
	case pb.AlarmRequest_DEACTIVATE:
		// An unknown type enters the log only to clear an alarm that an etcd member has raised.
		raised := func(a *pb.AlarmMember) bool { return a.Alarm == r.Alarm }
		if !known && !slices.ContainsFunc(s.cfg.Store.State().Alarms, raised) {
			r.Alarm = pb.AlarmType_NONE
		}
		return s.write(ctx, &pb.InternalRaftRequest{Alarm: r})
	}
	return nil, rpcerr.ErrUnknownAlarm
}

// refreshAlarms waits until the alarms are current. Health checks list them, so a member that is merely overloaded
// answers with what it has applied. One that knows no leader fails like any linearizable read.
func (s *Server) refreshAlarms(ctx context.Context) error {
	err := s.catchUpBriefly(ctx)
	if err != nil && s.cfg.Raft.Status().Leader == 0 {
		return s.cfg.Linearize(ctx)
	}
	return nil
}

// catchUpBriefly waits until the member has applied what was acknowledged before, for at most catchUpWait.
func (s *Server) catchUpBriefly(ctx context.Context) error {
	brief, cancel := context.WithTimeout(ctx, catchUpWait)
	defer cancel()
	index, err := s.cfg.Raft.ReadIndex(brief)
	if err == nil {
		err = s.cfg.Store.WaitApplied(brief, index)
	}
	telemetry.CallOf(ctx).EndPhase(telemetry.PhaseReadIndex)
	return err
}

// status tells what this member knows of itself. It waits for nothing.
func (s *Server) status(ctx context.Context, _ *pb.StatusRequest) (*pb.StatusResponse, error) {
	state, err := s.cfg.Guard.State(ctx, "Status")
	if err != nil {
		return nil, err
	}
	raft := s.cfg.Raft.Status() // after the state, so that applied <= committed
	out := &pb.StatusResponse{
		Header:           s.pbHeader(state.Revision),
		Version:          s.cfg.Version,
		DbSize:           state.Sizes.Total,
		DbSizeInUse:      state.Sizes.InUse,
		DbSizeQuota:      s.cfg.QuotaBytes,
		Leader:           uint64(raft.Leader),
		RaftIndex:        uint64(raft.Commit),
		RaftTerm:         uint64(raft.Term),
		RaftAppliedIndex: uint64(state.Applied),
		IsLearner:        raft.Learner,
		StorageVersion:   s.cfg.Store.StorageVersion(),
		DowngradeInfo:    &pb.DowngradeInfo{},
	}
	if m := state.Membership; m != nil && m.DowngradeTarget != "" {
		out.DowngradeInfo.Enabled = true
		out.DowngradeInfo.TargetVersion = m.DowngradeTarget
	}
	if raft.Leader == 0 {
		out.Errors = append(out.Errors, rpctypes.ErrorDesc(rpctypes.ErrGRPCNoLeader))
	}
	if s.cfg.Store.FileStatus().Full() {
		out.Errors = append(out.Errors, storeactor.ErrDiskFull.Error())
	}
	if raft.DiskStalledTicks > 0 {
		out.Errors = append(out.Errors, proto.DiskStalledText)
	}
	if s.cfg.State.Detached() {
		out.Leader = 0 // raft has stopped, so its status is old
		out.Errors = append(out.Errors, "etcdserver: "+serving.DetachedAdvice)
	} else if s.cfg.State.Damaged() {
		out.Errors = append(out.Errors, "etcdserver: "+serving.DamagedAdvice)
	} else if s.cfg.State.Behind() {
		out.Errors = append(out.Errors, "etcdserver: this member cannot keep up with the cluster")
	}
	for _, a := range state.Alarms {
		out.Errors = append(out.Errors, alarmText(a))
	}
	return out, nil
}

// alarmText is how an alarm is written in text. A member id of zero, which a client may have chosen, is left out.
func alarmText(a *pb.AlarmMember) string {
	if a.MemberID == 0 {
		return fmt.Sprintf("alarm:%s", a.Alarm)
	}
	return fmt.Sprintf("memberID:%d alarm:%s", a.MemberID, a.Alarm)
}

// hashKV hashes the history up to a revision, for comparing members.
func (s *Server) hashKV(ctx context.Context, r *pb.HashKVRequest) (*pb.HashKVResponse, error) {
	hash, err := s.cfg.Guard.HashKV(ctx, proto.Revision(r.Revision))
	if err != nil {
		return nil, err
	}
	return &pb.HashKVResponse{
		Header:          s.pbHeader(hash.Current),
		Hash:            hash.Hash,
		HashRevision:    int64(hash.Revision),
		CompactRevision: int64(hash.Compacted),
	}, nil
}
