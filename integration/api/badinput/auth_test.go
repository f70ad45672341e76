//go:build compat

package badinput

import (
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"

	"troupe/integration/harness"
)

func authCall(name string, request proto.Message) badRequest {
	method := strings.TrimSuffix(strings.TrimPrefix(string(proto.MessageName(request).Name()), "Auth"), "Request")
	return badRequest{name: name, method: "/etcdserverpb.Auth/" + method, request: request, reply: &emptypb.Empty{}}
}

func TestBadInput_AuthRequests(t *testing.T) {
	t.Parallel()
	grant := func(name string, p *authpb.Permission) badRequest {
		return authCall(name, &pb.AuthRoleGrantPermissionRequest{Name: "r", Perm: p})
	}
	a, long := []byte("a"), strings.Repeat("x", 40_000)
	etcd := harness.Start(t, harness.Options{Kind: harness.Etcd})
	surviving(t, func(s *harness.Server) {
		got, want := s.Conn(t), etcd.Conn(t)
		for _, bad := range []badRequest{
			authCall("role to grant to", &pb.AuthRoleAddRequest{Name: "r"}),
			authCall("password of 73 bytes", &pb.AuthUserAddRequest{Name: "long", Password: long[:73]}),
			authCall("hash that is not bcrypt", &pb.AuthUserAddRequest{Name: "u", HashedPassword: "AAAA"}),
			authCall("hash that is not base64", &pb.AuthUserChangePasswordRequest{Name: "u", HashedPassword: "!"}),
			authCall("no new password", &pb.AuthUserChangePasswordRequest{Name: "u"}),
			authCall("delete without a name", &pb.AuthUserDeleteRequest{}),
			authCall("grant without a role", &pb.AuthUserGrantRoleRequest{User: "u"}),
			authCall("revoke without a key", &pb.AuthRoleRevokePermissionRequest{Role: "r"}),
			grant("no permission", nil), grant("no key", &authpb.Permission{RangeEnd: a}),
			grant("empty range", &authpb.Permission{Key: a, RangeEnd: a}),
			authCall("grant of that role", &pb.AuthUserGrantRoleRequest{User: "u", Role: "r"}),
		} {
			t.Run(bad.name, func(t *testing.T) { sameError(t, got, want, bad) })
		}
		// troupe refuses these before it proposes them. Names are database keys, which bbolt limits to 32 KiB.
		for _, bad := range []badRequest{
			grant("permission type 99", &authpb.Permission{Key: a, PermType: 99}),
			authCall("long user name", &pb.AuthUserAddRequest{Name: long}),
			authCall("long role name", &pb.AuthRoleAddRequest{Name: long}),
		} {
			err := got.Invoke(harness.Context(t, limit), bad.method, bad.request, bad.reply)
			if status.Code(err) != codes.InvalidArgument {
				t.Errorf("%s: got %v, want InvalidArgument", bad.name, err)
			}
		}
	})
}
