package api

import (
	"cmp"
	"context"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/membershippb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"troupe/gateway/internal/rpcerr"
	"troupe/proto/etcdversion"
)

// downgrade checks, begins or cancels a downgrade of the cluster by one minor version. What follows from one that has
// begun is the leader's to do (raftactor.Versions), and then each member's own (storeactor/internal/backend).
func (s *Server) downgrade(ctx context.Context, r *pb.DowngradeRequest) (*pb.DowngradeResponse, error) {
	if err := s.cfg.Guard.RequireRoot(ctx, "Downgrade"); err != nil {
		return nil, err
	}
	switch r.Action {
	case pb.DowngradeRequest_VALIDATE:
		_, version, err := s.checkDowngrade(ctx, r.Version)
		return s.downgradeResponse(version, err)
	case pb.DowngradeRequest_ENABLE:
		target, version, err := s.checkDowngrade(ctx, r.Version)
		if err != nil {
			s.cfg.Log.Warn().Err(err).Str("target-version", r.Version).Msg("reject downgrade request")
			return nil, err
		}
		return s.setDowngrade(ctx, version, &membershippb.DowngradeInfoSetRequest{Enabled: true, Ver: target.String()})
	case pb.DowngradeRequest_CANCEL:
		if err := s.cfg.Linearize(ctx); err != nil {
			return nil, err
		}
		version, running := s.ClusterVersion()
		if running == "" && etcdversion.Of(version) == etcdversion.V35 && s.cfg.PeerVersions != nil {
			return s.downgradeResponse(s.raiseVersion(ctx))
		}
		if running == "" {
			s.cfg.Log.Warn().Msg("there is no downgrade to cancel, the request is answered as if there had been one")
			return s.downgradeResponse(version, nil)
		}
		return s.setDowngrade(ctx, version, &membershippb.DowngradeInfoSetRequest{})
	}
	return nil, rpcerr.ErrUnknownMethod
}

// raiseVersion gives up the way back to etcd 3.5, and returns the new cluster version: the lowest that a member runs.
// Every member must answer, because the entry would stop one that runs 3.5.
func (s *Server) raiseVersion(ctx context.Context) (string, error) {
	lowest, versions := etcdversion.Of(s.cfg.Version), s.cfg.PeerVersions(ctx)
	for _, m := range s.cfg.Store.State().Membership.Members {
		switch v := etcdversion.Of(versions[m.ID]); {
		case m.ID == s.cfg.Member:
		case !etcdversion.V35.Less(v):
			return "", status.Errorf(codes.FailedPrecondition, "etcdserver: the cluster version stays 3.5: the version of "+
				"member %s (%q) is %s; start troupe on it or remove it", m.ID, m.Name, cmp.Or(versions[m.ID], "unknown"))
		case v.Less(lowest):
			lowest = v
		}
	}
	set := &membershippb.ClusterVersionSetRequest{Ver: lowest.String()}
	_, err := s.cfg.Guard.Propose(ctx, &pb.InternalRaftRequest{ClusterVersionSet: set})
	return set.Ver, err
}

// setDowngrade begins or ends a downgrade through the log. version is the cluster's before it, for the response.
func (s *Server) setDowngrade(ctx context.Context, version string, r *membershippb.DowngradeInfoSetRequest) (
	*pb.DowngradeResponse, error) {
	_, err := s.cfg.Guard.Propose(ctx, &pb.InternalRaftRequest{DowngradeInfoSet: r})
	return s.downgradeResponse(version, err)
}

func (s *Server) downgradeResponse(version string, err error) (*pb.DowngradeResponse, error) {
	if err != nil {
		return nil, err
	}
	version = etcdversion.Short(version)
	return &pb.DowngradeResponse{Header: s.pbHeader(s.cfg.Store.State().Revision), Version: version}, nil
}

// ClusterVersion returns the cluster version and the target of a running downgrade; each is empty when there is none.
func (s *Server) ClusterVersion() (version, target string) {
	if m := s.cfg.Store.State().Membership; m != nil {
		return m.ClusterVersion, m.DowngradeTarget
	}
	return "", ""
}

// checkDowngrade refuses what cannot be the target of a downgrade now. The order of the checks is etcd's. It returns
// the target and the cluster version.
func (s *Server) checkDowngrade(ctx context.Context, text string) (
	target etcdversion.Version, version string, err error) {
	target, ok := etcdversion.Parse(text)
	if !ok {
		return target, "", rpcerr.ErrDowngradeFormat
	}
	if err := s.cfg.Linearize(ctx); err != nil {
		return target, "", err
	}
	version, running := s.ClusterVersion()
	now, known := etcdversion.Parse(version)
	switch {
	case !known:
		return target, "", rpcerr.ErrClusterVersionUnknown
	case target != now.Previous(), now == etcdversion.V35:
		return target, "", rpcerr.ErrDowngradeTarget
	case running != "":
		return target, "", rpcerr.ErrDowngradeRunning
	}
	return target, version, nil
}
