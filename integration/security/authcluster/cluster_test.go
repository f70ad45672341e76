//go:build compat

package authcluster

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// password is the same for all users.
const password = clustertest.RootPassword

// cluster has two troupe members and one etcd member, and a user alice who may read and write "alice/".
type cluster struct {
	*clustertest.Cluster
	troupe, troupe2, etcd *clustertest.Member
	jwt                   bool
}

func TestMixedCluster(t *testing.T) {
	for _, tokens := range []string{"simple", "jwt"} {
		t.Run(tokens, func(t *testing.T) {
			t.Parallel()
			c := start(t, tokens == "jwt")
			t.Run("tokens work on every member", c.testTokens)
			t.Run("a lagging member accepts fresh tokens and grants", c.testLag)
			t.Run("kills while roles change", c.testKills)
			t.Run("join by snapshot and promotion through a follower", c.testJoin)
		})
	}
}

func start(t *testing.T, jwt bool) cluster {
	args := []string{"--bcrypt-cost", "4", "--strict-reconfig-check=false",
		"--snapshot-count", "100", "--snapshot-catchup-entries", "100"}
	if jwt {
		args = append(args, jwtFlag(t))
	}
	all := clustertest.Start(t, clustertest.Options{
		Kinds: []harness.Kind{harness.Troupe, harness.Troupe, harness.Etcd}, Args: args, Partitions: true,
	})
	c := cluster{all, all.Members[0], all.Members[1], all.Members[2], jwt}
	c.EnableAuth(t)
	addUser(t, c.troupe, "alice")
	return c
}

func jwtFlag(t *testing.T) string {
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte("the signing key, which includes this newline\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return "--auth-token=jwt,sign-method=HS256,ttl=1h,priv-key=" + secret
}

// addUser creates a user with a role of the same name, which may read and write the keys under that name.
func addUser(t *testing.T, via *clustertest.Member, name string) {
	t.Helper()
	clustertest.Retry(t, "add "+name, func(ctx context.Context) error {
		_, errUser := via.API.UserAdd(ctx, &pb.AuthUserAddRequest{Name: name, Password: password})
		_, errRole := via.API.RoleAdd(ctx, &pb.AuthRoleAddRequest{Name: name})
		// Either may exist from an earlier attempt. The grant succeeds only if both exist.
		if _, err := via.API.UserGrantRole(ctx, &pb.AuthUserGrantRoleRequest{User: name, Role: name}); err != nil {
			return errors.Join(errUser, errRole, err)
		}
		return grant(name, name+"/")(ctx, via.API)
	})
}

func login(t *testing.T, via *clustertest.Member, name string) (token string) {
	t.Helper()
	expect(t, via, "", nil, func(ctx context.Context, api clustertest.API) error {
		r, err := api.Authenticate(ctx, &pb.AuthenticateRequest{Name: name, Password: password})
		token = r.GetToken()
		return err
	})
	return token
}

// request is one call to a member.
type request func(context.Context, clustertest.API) error

func prefixEnd(prefix string) []byte { return []byte(clientv3.GetPrefixRangeEnd(prefix)) }

func grant(role, prefix string) request {
	return func(ctx context.Context, api clustertest.API) error {
		_, err := api.RoleGrantPermission(ctx, &pb.AuthRoleGrantPermissionRequest{Name: role, Perm: &authpb.Permission{
			PermType: authpb.Permission_READWRITE, Key: []byte(prefix), RangeEnd: prefixEnd(prefix),
		}})
		return err
	}
}

func put(key string) request {
	return func(ctx context.Context, api clustertest.API) error {
		_, err := api.Put(ctx, &pb.PutRequest{Key: []byte(key)})
		return err
	}
}

func get(key string) request {
	return func(ctx context.Context, api clustertest.API) error {
		_, err := api.Range(ctx, &pb.RangeRequest{Key: []byte(key)})
		return err
	}
}

// transient reports whether an election or a stopped member explains the error.
func transient(err error) bool {
	code := status.Code(err)
	return code == codes.Unavailable || code == codes.DeadlineExceeded || code == codes.Canceled ||
		err != nil && (strings.Contains(err.Error(), "proposal dropped") || strings.Contains(err.Error(), "deadline"))
}

// expect requires that the member's first definite answer to a request is want.
func expect(t *testing.T, m *clustertest.Member, token string, want error, send request) {
	t.Helper()
	var got error
	clustertest.Retry(t, m.String()+" answers", func(ctx context.Context) error {
		if got = send(clustertest.WithToken(ctx, token), m.API); transient(got) {
			return got
		}
		return nil
	})
	if !errors.Is(got, want) {
		t.Fatalf("%s answered %v, want %v", m, got, want)
	}
}

// expectEnforced requires that the token gives access to the user's own keys and no others.
func expectEnforced(t *testing.T, m *clustertest.Member, user, token string) {
	t.Helper()
	for _, access := range []func(string) request{get, put} {
		expect(t, m, token, nil, access(user+"/key"))
		expect(t, m, token, rpctypes.ErrGRPCPermissionDenied, access("secret/key"))
		expect(t, m, "", rpctypes.ErrGRPCUserEmpty, access(user+"/key"))
	}
}

// expectEqual requires the same HashKV and auth revision on all members.
func (c cluster) expectEqual(t *testing.T) {
	t.Helper()
	c.Converge(t)
	clustertest.Retry(t, "read the auth revisions", func(ctx context.Context) error {
		var revisions []uint64
		// Asking the first member again detects an abandoned change that was committed in between.
		for _, m := range append(c.Others(), c.Members[0]) {
			r, err := m.API.AuthStatus(ctx, &pb.AuthStatusRequest{})
			if err != nil {
				return err
			}
			revisions = append(revisions, r.AuthRevision)
		}
		if revisions[0] != revisions[len(c.Members)] {
			return errors.New("the auth revision is still changing")
		}
		if slices.Min(revisions) != slices.Max(revisions) {
			t.Fatalf("%v have the auth revisions %v", c.Members, revisions[:len(c.Members)])
		}
		return nil
	})
}
