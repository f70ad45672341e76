package cli

import (
	"context"
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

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

// withoutLogin connects to a member that needs a login and cannot grant one. troupe checks the password itself then.
// For etcd, which does not, the error is the finding.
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
