package cli

import (
	"context"
	"fmt"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"troupe/proto"
)

// passwordCredentials sends the password with every call.
type passwordCredentials struct{ user, password string }

// GetRequestMetadata implements credentials.PerRPCCredentials.
func (c passwordCredentials) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	return map[string]string{proto.UserMetadata: c.user, proto.PasswordMetadata: c.password}, nil
}

// RequireTransportSecurity implements credentials.PerRPCCredentials. It allows plaintext, because an ordinary login
// would send the password over the same connection.
func (passwordCredentials) RequireTransportSecurity() bool { return false }

// voidToken prevents a client that has both --user and a certificate from acting as the certificate's user, who may be
// root.
//
// A member authenticates a call by its certificate whenever the call has no token. A client has no token if it
// connected while there was no quorum for a login, or while authentication was off. So voidToken adds an invalid token
// to each call, under a metadata key that members read only if the real token is missing. The member rejects the
// invalid token, and the client then logs in if it can.
//
// Calls to the Maintenance and Cluster services get no such token, because `troupectl status` and `troupectl doctor`
// must work against etcd without a quorum.
type voidToken struct{}

// GetRequestMetadata implements credentials.PerRPCCredentials.
func (voidToken) GetRequestMetadata(ctx context.Context, _ ...string) (map[string]string, error) {
	call, _ := credentials.RequestInfoFromContext(ctx)
	for _, service := range []string{"/etcdserverpb.Maintenance/", "/etcdserverpb.Cluster/"} {
		if strings.HasPrefix(call.Method, service) {
			return map[string]string{}, nil
		}
	}
	return map[string]string{rpctypes.TokenFieldNameSwagger: "none"}, nil
}

// RequireTransportSecurity implements credentials.PerRPCCredentials.
func (voidToken) RequireTransportSecurity() bool { return false }

// withoutLogin connects to a member that cannot process a login, for example because it has no quorum. The client sends
// the name and the password with each call, and a troupe member checks them locally. etcd ignores them, but returns its
// status to a client with a certificate. The argument found is the result of probing the member. It is returned as the
// error if the connection fails, or if etcd rejects the client as anonymous.
func (e *Env) withoutLogin(ctx context.Context, found *Finding) (*clientv3.Client, error) {
	config, err := e.configure(ctx, clientv3.Config{Endpoints: []string{found.endpoint}})
	if err != nil {
		return nil, err
	}
	config.Username, config.Password = "", ""
	config.DialOptions = append(config.DialOptions, grpc.WithPerRPCCredentials(passwordCredentials{e.user, e.password}))
	client, err := open(ctx, config, e.commandTimeout)
	if err != nil {
		return nil, found
	}
	call, cancel := e.Timeout(ctx)
	defer cancel()
	if _, err = pb.NewMaintenanceClient(client.ActiveConnection()).Status(call, &pb.StatusRequest{}); err == nil {
		return client, nil
	}
	_ = client.Close()
	if anonymous(err) {
		return nil, found
	}
	return nil, fmt.Errorf("%s: %w", Text(found.endpoint), rpctypes.Error(err))
}
