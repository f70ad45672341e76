package applycmd

import (
	"context"
	"errors"
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"troupe/cmd/troupectl/internal/clusterdir"
	"troupe/proto"
)

// clusterOf returns a cluster value with the administrator's credentials from the cluster directory d.
func clusterOf(d *clusterdir.Dir) (c cluster) {
	if d.FromEtcd == nil {
		c.tls, c.fault = d.RootTLS()
		return c
	}
	admin, err := d.Admin()
	if c = clusterAs(admin, d.Members[0].PlainClients); err != nil {
		c.fault = err
	} else if c.fault != nil {
		c.fault = fmt.Errorf("%s: %w", d.ClientFolder(clusterdir.Root), c.fault)
	}
	c.passwordPlace = d.Login()
	return c
}

func clusterAs(admin clusterdir.Admin, plain bool) cluster {
	c := cluster{plain: plain, user: admin.User, password: admin.Password, passwordPlace: "--user and --password"}
	c.tls, c.fault = admin.TLS()
	return c
}

// login holds the gRPC metadata, a token or a name and password, that authenticates the calls on one connection.
type login struct{ metadata map[string]string }

// GetRequestMetadata implements credentials.PerRPCCredentials.
func (l *login) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	return l.metadata, nil
}

// RequireTransportSecurity implements credentials.PerRPCCredentials.
func (*login) RequireTransportSecurity() bool { return false }

// logIn authenticates on conn, and returns the metadata to send with each call. Each connection gets a new token,
// because a member's tokens become invalid when the member restarts. The metadata is nil if authentication is off.
//
// A login needs a quorum. If the login fails for any other reason than a wrong name or password, the metadata carries
// the name and the password instead of a token. troupe accepts those for Status and for a stale snapshot, which is a
// snapshot taken without a quorum.
func (c cluster) logIn(ctx context.Context, conn *grpc.ClientConn) (map[string]string, error) {
	ctx, cancel := context.WithTimeout(clientv3.WithRequireLeader(ctx), readTimeout)
	defer cancel()
	response, err := pb.NewAuthClient(conn).Authenticate(ctx, &pb.AuthenticateRequest{Name: c.user, Password: c.password})
	switch err = rpctypes.Error(err); {
	case err == nil:
		return map[string]string{rpctypes.TokenFieldNameGRPC: response.Token}, nil
	case errors.Is(err, rpctypes.ErrAuthNotEnabled):
		return nil, nil
	case errors.Is(err, rpctypes.ErrAuthFailed):
		return nil, fmt.Errorf("the user %s or its password is refused; correct %s", c.user, c.passwordPlace)
	}
	return map[string]string{proto.UserMetadata: c.user, proto.PasswordMetadata: c.password}, nil
}
