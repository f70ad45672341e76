package doctor

import (
	"context"
	"errors"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

func (m *member) bootstrapsIfEmpty() bool { return m.metrics.number("troupe_founds_if_empty") == 1 }

// readAuthStatus finds out whether authentication is on. That works for any user, because a member denies the
// AuthStatus call only if authentication is on.
func (p *probe) readAuthStatus(ctx context.Context) {
	if !p.bootstrapsIfEmpty() || !p.serves() {
		return
	}
	ctx, cancel := p.env.Timeout(ctx)
	defer cancel()
	r, err := pb.NewAuthClient(p.client.ActiveConnection()).AuthStatus(ctx, &pb.AuthStatusRequest{})
	p.hasUsers = r.GetEnabled() || errors.Is(rpctypes.Error(err), rpctypes.ErrPermissionDenied)
}

// initialMembers warns about members that still have --initial-cluster-state=new in a cluster with authentication. If
// their data volume failed to mount, they would bootstrap an empty cluster that has no authentication.
func (j *diagnosis) initialMembers() {
	initialMembers := filter(j.members, (*member).bootstrapsIfEmpty)
	if len(initialMembers) == 0 || first(j.members, func(m *member) bool { return m.hasUsers }) == nil {
		return
	}
	j.find(warning, nil, "after a loss of their data, these members would found an empty cluster without "+
		"authentication: "+names(initialMembers), "Set `initial-cluster-state: existing` in the configuration file of each, "+
		"which needs no restart. Without a file, restart them one at a time with --initial-cluster-state=existing.")
}
