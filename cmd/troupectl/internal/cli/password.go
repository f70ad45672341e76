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

// RequireTransportSecurity implements credentials.PerRPCCredentials. A login would use the same connection.
func (passwordCredentials) RequireTransportSecurity() bool { return false }

// voidToken keeps a client with --user from acting as the user of its certificate, who may be root.
//
// A member takes the certificate's user whenever a call has no token. That is so if the client connected while there
// was no quorum for a login, or while authentication was off. So each call carries an invalid token, under the name
// that members read only if the real one is missing. The member refuses it, and the client logs in if it can.
//
// The calls about members are exempt, because status and doctor must work on etcd without a quorum.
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

// withoutLogin connects to a member that cannot grant a login. troupe checks the password itself then. etcd does not:
// it shows its status to a certificate's user, and otherwise the error is the finding.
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
