package gateway

import (
	"context"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	protobuf "google.golang.org/protobuf/proto"

	"troupe/proto"
)

// methodAuthenticate is the login, which anybody can call as often as they like.
const methodAuthenticate = "Authenticate"

func (s *Server) registerAuth() {
	type entry = pb.InternalRaftRequest
	s.register(serviceAuth, []grpc.MethodDesc{
		unary(s, serviceAuth, methodAuthenticate, s.authenticate),
		authMethod(s, "AuthEnable", kindAuthEnable, s.guard.propose,
			func(r *pb.AuthEnableRequest) *entry { return &entry{AuthEnable: r} }),
		authMethod(s, "AuthDisable", kindAuthDisable, s.guard.propose,
			func(r *pb.AuthDisableRequest) *entry { return &entry{AuthDisable: r} }),
		authMethod(s, "AuthStatus", kindAuthStatus, s.readAuth,
			func(r *pb.AuthStatusRequest) *entry { return &entry{AuthStatus: r} }),
		authMethod(s, "UserAdd", kindAuthUserAdd, s.userAdd,
			func(r *pb.AuthUserAddRequest) *entry { return &entry{AuthUserAdd: r} }),
		authMethod(s, "UserGet", kindAuthUserGet, s.readAuth,
			func(r *pb.AuthUserGetRequest) *entry { return &entry{AuthUserGet: r} }),
		authMethod(s, "UserList", kindAuthUserList, s.readAuth,
			func(r *pb.AuthUserListRequest) *entry { return &entry{AuthUserList: r} }),
		authMethod(s, "UserDelete", kindAuthUserDelete, s.guard.propose,
			func(r *pb.AuthUserDeleteRequest) *entry { return &entry{AuthUserDelete: r} }),
		authMethod(s, "UserChangePassword", kindAuthUserChangePassword, s.changePassword,
			func(r *pb.AuthUserChangePasswordRequest) *entry { return &entry{AuthUserChangePassword: r} }),
		authMethod(s, "UserGrantRole", kindAuthUserGrantRole, s.guard.propose,
			func(r *pb.AuthUserGrantRoleRequest) *entry { return &entry{AuthUserGrantRole: r} }),
		authMethod(s, "UserRevokeRole", kindAuthUserRevokeRole, s.guard.propose,
			func(r *pb.AuthUserRevokeRoleRequest) *entry { return &entry{AuthUserRevokeRole: r} }),
		authMethod(s, "RoleAdd", kindAuthRoleAdd, s.guard.propose,
			func(r *pb.AuthRoleAddRequest) *entry { return &entry{AuthRoleAdd: r} }),
		authMethod(s, "RoleGet", kindAuthRoleGet, s.readAuth,
			func(r *pb.AuthRoleGetRequest) *entry { return &entry{AuthRoleGet: r} }),
		authMethod(s, "RoleList", kindAuthRoleList, s.readAuth,
			func(r *pb.AuthRoleListRequest) *entry { return &entry{AuthRoleList: r} }),
		authMethod(s, "RoleDelete", kindAuthRoleDelete, s.guard.propose,
			func(r *pb.AuthRoleDeleteRequest) *entry { return &entry{AuthRoleDelete: r} }),
		authMethod(s, "RoleGrantPermission", kindAuthRoleGrantPermission, s.guard.propose,
			func(r *pb.AuthRoleGrantPermissionRequest) *entry { return &entry{AuthRoleGrantPermission: r} }),
		authMethod(s, "RoleRevokePermission", kindAuthRoleRevokePermission, s.guard.propose,
			func(r *pb.AuthRoleRevokePermissionRequest) *entry { return &entry{AuthRoleRevokePermission: r} }),
	})
}

// authHandler serves a request of the Auth service in the form of an entry.
type authHandler func(context.Context, requestKind, *pb.InternalRaftRequest) (*proto.Result, error)

func authMethod[T any, P interface {
	*T
	protobuf.Message
}](s *Server, name string, kind requestKind, handle authHandler, wrap func(P) *pb.InternalRaftRequest) grpc.MethodDesc {
	return unary(s, serviceAuth, name, func(ctx context.Context, r P) (*answer, error) {
		if s.cfg.Auth == nil {
			return nil, ErrNotImplemented
		}
		result, err := handle(ctx, kind, wrap(r))
		if err != nil {
			return nil, err
		}
		return s.countedAnswer(ctx, result), nil
	})
}

func (s *Server) authenticate(ctx context.Context, r *pb.AuthenticateRequest) (*pb.AuthenticateResponse, error) {
	if s.cfg.Auth == nil {
		return nil, ErrNotImplemented
	}
	token, revision, err := s.guard.login(ctx, r.Name, r.Password)
	if err != nil {
		return nil, err
	}
	return &pb.AuthenticateResponse{Header: s.pbHeader(revision), Token: token}, nil
}

func (s *Server) readAuth(ctx context.Context, kind requestKind, r *pb.InternalRaftRequest) (*proto.Result, error) {
	err := s.linearize(ctx)
	s.metrics.requests.proposed(kind, callOf(ctx).took(), err) // as etcd, where these are entries
	if err != nil {
		return nil, err
	}
	return s.guard.readAuth(ctx, kind, r)
}

// userAdd replaces the password by its hash, so that it reaches neither the WAL nor other members.
func (s *Server) userAdd(ctx context.Context, kind requestKind, r *pb.InternalRaftRequest) (*proto.Result, error) {
	add := r.AuthUserAdd
	if !add.Options.GetNoPassword() && (add.Password != "" || add.HashedPassword == "") {
		var err error
		if add.HashedPassword, err = s.guard.hashPassword(ctx, kind, r, add.Password); err != nil {
			return nil, err
		}
	}
	add.Password = ""
	return s.guard.propose(ctx, kind, r)
}

func (s *Server) changePassword(ctx context.Context, kind requestKind, r *pb.InternalRaftRequest) (
	*proto.Result, error) {
	if change := r.AuthUserChangePassword; change.Password != "" {
		hash, err := s.guard.hashPassword(ctx, kind, r, change.Password)
		if err != nil {
			return nil, err
		}
		change.Password, change.HashedPassword = "", hash
	}
	return s.guard.propose(ctx, kind, r)
}
