package security

import (
	"context"
	"errors"
	"fmt"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/metadata"
)

const (
	authPassword = "password"
	authPrefix   = "auth/"
	// userOne writes under authPrefix. Many clients log in as userMany.
	userOne, userMany = "one", "many"
)

// addUsers creates the users, each with a role of the same name, and grants userOne its permission.
func addUsers(ctx context.Context, auth pb.AuthClient) error {
	for _, name := range []string{"root", userOne, userMany} {
		_, errUser := auth.UserAdd(ctx, &pb.AuthUserAddRequest{Name: name, Password: authPassword})
		_, errRole := auth.RoleAdd(ctx, &pb.AuthRoleAddRequest{Name: name})
		_, errGrant := auth.UserGrantRole(ctx, &pb.AuthUserGrantRoleRequest{User: name, Role: name})
		if err := errors.Join(errUser, errRole, errGrant); err != nil {
			return fmt.Errorf("add user %s: %w", name, err)
		}
	}
	return grantPrefix(ctx, auth, userOne, authPrefix)
}

func grantPrefix(ctx context.Context, auth pb.AuthClient, role, prefix string) error {
	_, err := auth.RoleGrantPermission(ctx, &pb.AuthRoleGrantPermissionRequest{Name: role, Perm: &authpb.Permission{
		PermType: authpb.Permission_READWRITE, Key: []byte(prefix), RangeEnd: []byte(prefix + "\xff"),
	}})
	return err
}

// actAs enables authentication for the duration of work, whose context carries the caller's token.
func actAs(ctx context.Context, auth pb.AuthClient, caller string, work func(context.Context) error) error {
	if _, err := auth.AuthEnable(ctx, &pb.AuthEnableRequest{}); err != nil {
		return err
	}
	asRoot, errRoot := logIn(ctx, auth, "root")
	asCaller, errCaller := logIn(ctx, auth, caller)
	if err := errors.Join(errRoot, errCaller); err != nil {
		return err
	}
	if err := work(asCaller); err != nil {
		return err
	}
	_, err := auth.AuthDisable(asRoot, &pb.AuthDisableRequest{})
	return err
}

// logIn returns a context that carries a new token of the user.
func logIn(ctx context.Context, auth pb.AuthClient, user string) (context.Context, error) {
	r, err := auth.Authenticate(ctx, &pb.AuthenticateRequest{Name: user, Password: authPassword})
	return metadata.AppendToOutgoingContext(ctx, rpctypes.TokenFieldNameGRPC, r.GetToken()), err
}
