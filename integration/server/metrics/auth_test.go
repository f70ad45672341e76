//go:build compat

package metrics

import (
	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"
)

// auth calls every method of the Auth service and leaves auth disabled.
func (d *traffic) auth() {
	ctx := d.ctx
	call := func(method string, request proto.Message) {
		d.must(method, d.conn.Invoke(ctx, "/etcdserverpb.Auth/"+method, request, &emptypb.Empty{}))
	}
	call("UserAdd", &pb.AuthUserAddRequest{Name: "root", Password: "old"})
	call("UserChangePassword", &pb.AuthUserChangePasswordRequest{Name: "root", Password: "new"})
	call("UserGrantRole", &pb.AuthUserGrantRoleRequest{User: "root", Role: "root"})
	call("AuthEnable", &pb.AuthEnableRequest{})
	_, err := pb.NewAuthClient(d.conn).Authenticate(ctx, &pb.AuthenticateRequest{Name: "root", Password: "old"})
	d.mustFail("login with the old password", err)
	login, err := pb.NewAuthClient(d.conn).Authenticate(ctx, &pb.AuthenticateRequest{Name: "root", Password: "new"})
	d.must("login", err)
	ctx = metadata.AppendToOutgoingContext(ctx, "token", login.Token)
	call("RoleAdd", &pb.AuthRoleAddRequest{Name: "r"})
	call("RoleGrantPermission", &pb.AuthRoleGrantPermissionRequest{Name: "r", Perm: &authpb.Permission{Key: []byte("k")}})
	call("AuthStatus", &pb.AuthStatusRequest{})
	call("UserGet", &pb.AuthUserGetRequest{Name: "root"})
	call("UserList", &pb.AuthUserListRequest{})
	call("RoleGet", &pb.AuthRoleGetRequest{Role: "r"})
	call("RoleList", &pb.AuthRoleListRequest{})
	call("RoleRevokePermission", &pb.AuthRoleRevokePermissionRequest{Role: "r", Key: []byte("k")})
	call("RoleDelete", &pb.AuthRoleDeleteRequest{Role: "r"})
	call("AuthDisable", &pb.AuthDisableRequest{})
	call("UserRevokeRole", &pb.AuthUserRevokeRoleRequest{Name: "root", Role: "root"})
	call("UserDelete", &pb.AuthUserDeleteRequest{Name: "root"})
}
