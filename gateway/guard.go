package gateway

import (
	"context"
	"errors"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	protobuf "google.golang.org/protobuf/proto"

	"troupe/authactor"
	"troupe/authactor/audit"
	"troupe/proto"
	"troupe/raftactor"
	"troupe/storeactor"
)

// guard is the only way from a client's request to raft, the store, watches and leases. It decides permission, quota
// and disk space, and writes the audit log. It sits behind the handlers, because Lock, Election and the JSON gateway
// call handlers directly.
type guard struct {
	server *Server
	cfg    *Config
	// raft refuses what a full disk cannot take.
	raft   Raft
	quota  *quota
	leases proto.LeaseKeys
}

func newGuard(s *Server) *guard {
	g := &guard{server: s, cfg: &s.cfg, raft: s.cfg.Raft, quota: newQuota(s), leases: leaseKeysOf(s.cfg.Store)}
	if h, ok := s.cfg.Store.(Housekeeping); ok {
		g.raft = GuardDisk(g.raft, h)
	}
	return g
}

// rule decides one request under a policy that has authentication enabled.
type rule func(*authactor.Policy, proto.Identity) error

func rootOnly(p *authactor.Policy, who proto.Identity) error { return p.CheckRoot(who) }

func anyUser(_ *authactor.Policy, who proto.Identity) error {
	if who.User == "" {
		return authactor.ErrUserEmpty
	}
	return nil
}

// policy returns the published policy, or nil while authentication is disabled.
func (g *guard) policy() *authactor.Policy {
	if g.cfg.Auth == nil {
		return nil
	}
	if p := g.cfg.Auth.Policy(); p.Enabled() {
		return p
	}
	return nil
}

// check identifies the caller and applies a rule.
func (g *guard) check(ctx context.Context, permitted rule) (proto.Identity, error) {
	p := g.policy()
	if p == nil {
		return proto.Identity{}, nil
	}
	// Identifying may wait for entries. A caller and a policy of different auth revisions must not be combined.
	for attempt := 1; ; attempt++ {
		who, err := g.identify(ctx, p)
		before := p
		switch p = g.policy(); {
		case p == nil:
			return proto.Identity{}, nil
		case err != nil:
			return who, err
		case p == before || attempt == authAttemptsMax:
			if c, ok := ctx.(*call); ok {
				c.user = who.User
			}
			return who, permitted(p, who)
		}
	}
}

// checkCurrent is check for requests that need a quorum anyway. Before a denial stands, the member catches up: the
// grant may have been acknowledged by another member a moment ago.
func (g *guard) checkCurrent(ctx context.Context, permitted rule) (proto.Identity, error) {
	who, err := g.check(ctx, permitted)
	if !isDenial(err) {
		return who, err
	}
	if err := g.server.linearize(ctx); err != nil {
		return who, err
	}
	return g.check(ctx, permitted)
}

// isDenial reports whether an error of check refuses the caller, as opposed to a timeout or a stop.
func isDenial(err error) bool {
	return err != nil && (errors.Is(err, authactor.ErrPermissionDenied) || errors.Is(err, authactor.ErrUserEmpty) ||
		errors.Is(err, authactor.ErrInvalidToken) || errors.Is(err, authactor.ErrOldRevision) ||
		errors.Is(err, authactor.ErrUserNotFound))
}

// require is check with a denial audited.
func (g *guard) require(ctx context.Context, operation string, permitted rule, target audit.Target) error {
	who, err := g.check(ctx, permitted)
	if err != nil {
		g.auditDenial(ctx, who, operation, err, target)
	}
	return err
}

// requireRoot refuses callers without the root role.
func (g *guard) requireRoot(ctx context.Context, operation string) error {
	return g.require(ctx, operation, rootOnly, audit.Target{})
}

// permitEntry makes the checks that apply will repeat, and those that only the proposing member makes.
func (g *guard) permitEntry(ctx context.Context, kind requestKind, r *pb.InternalRaftRequest) (proto.Identity, error) {
	who, err := g.checkCurrent(ctx, func(p *authactor.Policy, who proto.Identity) error {
		switch {
		case r.Put != nil, r.DeleteRange != nil, r.AuthStatus != nil, r.AuthUserGet != nil, r.AuthRoleGet != nil:
		case r.Txn != nil, r.LeaseGrant != nil, r.LeaseRevoke != nil:
			// They may name no key, and CheckEntry looks at nothing else.
			if err := anyUser(p, who); err != nil {
				return err
			}
		default:
			return p.CheckRoot(who)
		}
		return p.CheckEntry(who, r, g.leases)
	})
	if err != nil && g.cfg.Audit != nil {
		g.auditDenial(ctx, who, requestKindNames[kind], err, entryTargets(r)...)
	}
	return who, err
}

// propose sends a client's request through raft. If apply refuses it only because the auth revision moved after it was
// checked, it has had no effect, and is checked and proposed anew.
func (g *guard) propose(ctx context.Context, kind requestKind, r *pb.InternalRaftRequest) (*proto.Result, error) {
	for attempt := 1; ; attempt++ {
		who, err := g.permitEntry(ctx, kind, r)
		if err != nil {
			return nil, err
		}
		if who.User != "" {
			callOf(ctx).lap(phasePermission)
			r.Header = &pb.RequestHeader{Username: who.User, AuthRevision: who.AuthRevision}
		}
		result, err := g.submit(ctx, kind, r)
		if !errors.Is(err, authactor.ErrOldRevision) || attempt == authAttemptsMax {
			g.auditEntry(ctx, who, kind, r, result, err)
			return result, err
		}
		r = protobuf.CloneOf(r)
	}
}

// submit checks quota and disk space, proposes a permitted request and times it.
func (g *guard) submit(ctx context.Context, kind requestKind, r *pb.InternalRaftRequest) (*proto.Result, error) {
	if err := g.quota.check(ctx, storeactor.QuotaCost(r)); err != nil {
		return nil, err
	}
	c := callOf(ctx)
	c.lap(phaseQueue)
	result, err := g.raft.Propose(ctx, r)
	g.server.metrics.requests.proposed(kind, c.lap(phaseApplyWait), err)
	return result, err
}

// withdraw deletes the key that a failed Lock or Campaign was permitted to write. If the caller's token or permission
// has ended since, the member does it as root: the key would block every waiter behind it.
func (g *guard) withdraw(ctx context.Context, p *place) error {
	result, err := g.propose(ctx, kindTxn, &pb.InternalRaftRequest{Txn: removal(p.key, p.created)})
	for attempt := 0; isDenial(err) && attempt < authAttemptsMax; attempt++ {
		result, err = g.submit(ctx, kindTxn, &pb.InternalRaftRequest{Txn: removal(p.key, p.created),
			Header: &pb.RequestHeader{Username: "root", AuthRevision: g.cfg.Auth.Policy().Revision()}})
		g.audit(ctx, audit.Record{Kind: audit.Write, Operation: "Withdraw",
			Targets: []audit.Target{{Op: "delete", Key: p.key}}}, err)
	}
	if err == nil {
		release(result)
	}
	return err
}

// refuseInvalid returns the error for an invalid write. As in etcd a full quota comes first, unless authentication is
// enabled: then only a permitted request may raise the alarm.
func (g *guard) refuseInvalid(ctx context.Context, cost int, invalid error) error {
	if g.policy() == nil {
		if err := g.quota.check(ctx, cost); err != nil {
			return err
		}
	}
	return invalid
}

var memberOperations = map[raftactor.MemberVerb]string{
	raftactor.AddMember: "MemberAdd", raftactor.RemoveMember: "MemberRemove",
	raftactor.UpdateMember: "MemberUpdate", raftactor.PromoteMember: "MemberPromote",
}

func (g *guard) changeMembers(ctx context.Context, verb raftactor.MemberVerb, m proto.Member) (
	after *proto.Membership, err error) {
	err = g.administer(ctx, memberOperations[verb], m.ID, func() (err error) {
		after, err = g.raft.ChangeMembers(ctx, verb, m)
		return err
	})
	return after, err
}

func (g *guard) moveLeader(ctx context.Context, to proto.MemberID) error {
	return g.administer(ctx, "MoveLeader", to, func() error { return g.raft.MoveLeader(ctx, to) })
}

// administer runs a change of the cluster for root, and audits it.
func (g *guard) administer(ctx context.Context, operation string, member proto.MemberID, change func() error) error {
	target := audit.Target{Member: uint64(member)}
	who, err := g.check(ctx, rootOnly)
	if err != nil {
		g.auditDenial(ctx, who, operation, err, target)
		return err
	}
	err = change()
	g.audit(ctx, audit.Record{Kind: audit.Write, User: who.User, Operation: operation,
		Targets: []audit.Target{target}}, err)
	return err
}
