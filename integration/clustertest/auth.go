package clustertest

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

// RootPassword is the password that EnableAuth sets for root.
const RootPassword = "root-password"

// EnableAuth creates the root user and enables authentication. From then on, unary calls through Member.API act as
// root unless their context comes from WithToken. Streams need AsRoot.
func (c *Cluster) EnableAuth(t testing.TB) {
	t.Helper()
	api := &c.Leader(t).API
	Retry(t, "create root", func(ctx context.Context) error {
		_, errAdd := api.UserAdd(ctx, &pb.AuthUserAddRequest{Name: "root", Password: RootPassword})
		_, errGrant := api.UserGrantRole(ctx, &pb.AuthUserGrantRoleRequest{User: "root", Role: "root"})
		return errors.Join(unless(errAdd, rpctypes.ErrGRPCUserAlreadyExist), errGrant)
	})
	c.loginVoter.Store(api)
	Retry(t, "enable authentication", func(ctx context.Context) error {
		_, err := api.AuthEnable(ctx, &pb.AuthEnableRequest{})
		return err
	})
	c.waitApplied(t)
}

// WithToken returns a context whose calls carry the token. With an empty token they are anonymous.
func WithToken(ctx context.Context, token string) context.Context {
	md := metadata.MD{}
	if token != "" {
		md.Set(rpctypes.TokenFieldNameGRPC, token)
	}
	return metadata.NewOutgoingContext(ctx, md)
}

// AsRoot returns a context for a stream to a voter. After EnableAuth it carries a new token of root.
func (c *Cluster) AsRoot(ctx context.Context, api API) (context.Context, error) {
	if c.loginVoter.Load() == nil {
		return ctx, nil
	}
	r, err := api.Authenticate(WithToken(ctx, ""), &pb.AuthenticateRequest{Name: "root", Password: RootPassword})
	return WithToken(ctx, r.GetToken()), err
}

// NeedsLogin reports whether a call was refused because its token is missing, invalid or outdated.
func NeedsLogin(err error) bool {
	// Some of etcd's Maintenance calls return these errors with code Unknown and an "auth:" prefix.
	for _, text := range []string{"user name is empty", "invalid auth token", "revision of auth store is old"} {
		if err != nil && strings.HasSuffix(err.Error(), text) {
			return true
		}
	}
	return false
}

// actAsRoot returns the interceptor for one member's connection. It logs in whenever the member asks for a token.
func (c *Cluster) actAsRoot() grpc.UnaryClientInterceptor {
	var session atomic.Pointer[pb.AuthenticateResponse]
	return func(ctx context.Context, method string, request, reply any, conn *grpc.ClientConn,
		invoke grpc.UnaryInvoker, options ...grpc.CallOption,
	) error {
		voter := c.loginVoter.Load()
		if _, explicit := metadata.FromOutgoingContext(ctx); explicit || voter == nil {
			return invoke(ctx, method, request, reply, conn, options...)
		}
		token := session.Load().GetToken()
		err := invoke(WithToken(ctx, token), method, request, reply, conn, options...)
		// Without a token, a call over TLS acts as the name in the client's certificate.
		unknownName := c.options.CA != nil && token == "" && err != nil &&
			(strings.HasSuffix(err.Error(), "permission denied") || strings.HasSuffix(err.Error(), "not found"))
		if !NeedsLogin(err) && !unknownName {
			return err
		}
		login := &pb.AuthenticateRequest{Name: "root", Password: RootPassword}
		r, err := pb.NewAuthClient(conn).Authenticate(WithToken(ctx, ""), login)
		if errors.Is(err, rpctypes.ErrGRPCNotSupportedForLearner) {
			r, err = voter.Authenticate(WithToken(ctx, ""), login)
		}
		if err != nil {
			return err
		}
		session.Store(r)
		return invoke(WithToken(ctx, r.Token), method, request, reply, conn, options...)
	}
}
