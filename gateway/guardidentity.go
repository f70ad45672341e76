package gateway

import (
	"context"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

	"troupe/authactor"
	"troupe/authactor/audit"
	"troupe/proto"
)

// authAttemptsMax bounds how often one request is checked or proposed because the auth revision moved under it.
const authAttemptsMax = 4

// Auth is what the gateway needs to identify callers. *authactor.Client satisfies it.
type Auth interface {
	// Policy returns the published users and roles.
	Policy() *authactor.Policy
	// Identify returns the holder of a token.
	Identify(ctx context.Context, token string) (proto.Identity, error)
	// Login checks a password and returns a token, with the store's revision at the login.
	Login(ctx context.Context, log authactor.Log, name, password string) (string, proto.Revision, error)
	// CheckPassword checks a password against the published policy. It needs no quorum.
	CheckPassword(ctx context.Context, name, password string) (proto.Identity, error)
	// HashPassword returns the hash of a new password, as an entry carries it.
	HashPassword(ctx context.Context, password string) (string, error)
}

// TokenOf returns the token of the call that ctx belongs to, or "".
func TokenOf(ctx context.Context) string {
	token, _ := tokenOf(ctx)
	return token
}

func tokenOf(ctx context.Context) (token string, sent bool) {
	for _, name := range [...]string{rpctypes.TokenFieldNameGRPC, rpctypes.TokenFieldNameSwagger} {
		if values := metadata.ValueFromIncomingContext(ctx, name); len(values) > 0 {
			return strings.TrimPrefix(values[0], "Bearer "), true
		}
	}
	return "", false
}

// identify names the caller by its token or, without one, by its certificate. It may be anonymous.
func (g *guard) identify(ctx context.Context, p *authactor.Policy) (proto.Identity, error) {
	if token, sent := tokenOf(ctx); sent {
		return g.cfg.Auth.Identify(ctx, token)
	}
	return g.certificateIdentity(ctx, p), nil
}

func (g *guard) certificateIdentity(ctx context.Context, p *authactor.Policy) proto.Identity {
	if user := g.certificateUser(ctx); user != "" {
		return proto.Identity{User: user, AuthRevision: p.Revision()}
	}
	return proto.Identity{}
}

// certificateUser returns the common name of the caller's verified certificate. A grpc-gateway in front of the member
// marks its calls: its certificate says nothing about its clients.
func (g *guard) certificateUser(ctx context.Context) string {
	remote, ok := peer.FromContext(ctx)
	if !ok || !g.cfg.CertAuth || len(metadata.ValueFromIncomingContext(ctx, "grpcgateway-accept")) > 0 {
		return ""
	}
	info, ok := remote.AuthInfo.(credentials.TLSInfo)
	if !ok || len(info.State.VerifiedChains) == 0 {
		return ""
	}
	return info.State.VerifiedChains[0][0].Subject.CommonName
}

// login exchanges a password for a token.
func (g *guard) login(ctx context.Context, name, password string) (string, proto.Revision, error) {
	token, revision, err := g.cfg.Auth.Login(ctx, loginLog{g}, name, password)
	if err != nil && g.cfg.Auth.Policy().User(name) == nil {
		name = "" // it may be a password typed into the wrong field
	}
	g.audit(ctx, audit.Record{Kind: audit.Login, User: name, Operation: "Authenticate"}, err)
	return token, revision, err
}

// loginLog is the authactor.Log of a client's login, whose password is its permission.
type loginLog struct{ guard *guard }

// Linearize implements authactor.Log.
func (l loginLog) Linearize(ctx context.Context) error { return l.guard.server.linearize(ctx) }

// Propose implements authactor.Log.
func (l loginLog) Propose(ctx context.Context, r *pb.InternalRaftRequest) (*proto.Result, error) {
	return l.guard.submit(ctx, kindAuthenticate, r)
}

// hashPassword hashes the new password of a request, unless the request would be denied: hashing is expensive.
func (g *guard) hashPassword(ctx context.Context, kind requestKind, r *pb.InternalRaftRequest, password string) (
	string, error) {
	if _, err := g.permitEntry(ctx, kind, r); err != nil {
		return "", err
	}
	defer callOf(ctx).lap(phasePermission)
	return g.cfg.Auth.HashPassword(ctx, password)
}
