//go:build compat

package authcluster

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// One kind of member hashes the password, the other checks it and issues the token.
func (c cluster) testTokens(t *testing.T) {
	revoked := rpctypes.ErrGRPCInvalidAuthToken
	if c.jwt {
		revoked = rpctypes.ErrGRPCAuthOldRevision
	}
	for _, via := range []struct{ admin, issuer *clustertest.Member }{{c.troupe, c.etcd}, {c.etcd, c.troupe}} {
		user := "user-of-" + via.issuer.Name
		addUser(t, via.admin, user)
		token := login(t, via.issuer, user)
		c.Converge(t) // etcd refuses a simple token until it has applied the login
		for _, m := range c.Members {
			expectEnforced(t, m, user, token)
		}
		clustertest.Retry(t, "change the password", func(ctx context.Context) error {
			_, err := via.admin.API.UserChangePassword(ctx, &pb.AuthUserChangePasswordRequest{Name: user, Password: "new"})
			return err
		})
		c.expectEqual(t)
		for _, m := range c.Members {
			expect(t, m, token, revoked, put(user+"/key"))
		}
	}
}

// etcd 3.5 and 3.7 cannot share a cluster.
func TestJWT_EveryReleaseAcceptsTheOthers(t *testing.T) {
	t.Parallel()
	harness.RequireLastRelease(t)
	for _, etcd := range []harness.Kind{harness.Etcd, harness.Etcd35} {
		t.Run(etcd.String(), func(t *testing.T) { exchangeJWTs(t, etcd) })
	}
}

func exchangeJWTs(t *testing.T, etcd harness.Kind) {
	c := cluster{Cluster: clustertest.Start(t, clustertest.Options{Args: []string{"--bcrypt-cost=4", jwtFlag(t)},
		Kinds: []harness.Kind{harness.Troupe, harness.LastRelease, etcd}})}
	c.EnableAuth(t)
	addUser(t, c.Members[0], "alice")
	c.expectEqual(t)
	var roots []string
	for _, issuer := range c.Members {
		roots = append(roots, login(t, issuer, "root"))
		token := login(t, issuer, "alice")
		for _, m := range c.Members {
			expectEnforced(t, m, "alice", token)
		}
	}
	addUser(t, c.Members[0], "bob") // root's tokens now have an old revision, and still serve to administer
	c.expectEqual(t)
	for _, token := range roots {
		for _, m := range c.Members {
			expect(t, m, token, nil, func(ctx context.Context, api clustertest.API) error {
				_, err := api.UserList(ctx, &pb.AuthUserListRequest{})
				return err
			})
		}
	}
}

// A member that has not applied a login or a grant yet must catch up instead of refusing (etcd-io/etcd#18437).
func (c cluster) testLag(t *testing.T) {
	harness.TroupeOnly(t, "a lagging etcd member refuses fresh tokens")
	for _, leader := range []*clustertest.Member{c.etcd, c.troupe2} {
		c.MoveLeader(t, leader)
		var token string
		c.whileLagging(t, "alice/key", func() string {
			token = login(t, leader, "alice")
			return token
		})
		prefix := "granted-by-" + leader.Name + "/"
		c.whileLagging(t, prefix+"key", func() string {
			clustertest.Retry(t, "grant", func(ctx context.Context) error { return grant("alice", prefix)(ctx, leader.API) })
			if c.jwt { // every change outdates a JWT
				return login(t, leader, "alice")
			}
			return token
		})
	}
}

// whileLagging hides a change from one troupe member, and uses the token that change returns on that member before it
// can catch up.
func (c cluster) whileLagging(t *testing.T, key string, change func() (token string)) {
	t.Helper()
	c.Converge(t)
	for _, other := range c.Others(c.troupe) {
		c.Cut(other, c.troupe)
	}
	defer c.Heal()
	token := change()
	ctx := clustertest.WithToken(harness.Context(t, clustertest.Timeout), token)
	var callers sync.WaitGroup
	for name, send := range map[string]request{"put": put(key), "get": get(key), "watch": watch(key)} {
		callers.Go(func() {
			began := time.Now()
			err := send(ctx, c.troupe.API)
			// A watch needs no quorum, so the member waits only one election timeout for the grant.
			gaveUp := name == "watch" && time.Since(began) >= time.Second
			if err != nil && !transient(err) && !gaveUp {
				t.Errorf("%s %s on the lagging member: %v", name, key, err)
			}
		})
	}
	time.Sleep(150 * time.Millisecond) // time for a wrong refusal; the right answer does not depend on it
	c.Heal()
	callers.Wait()
	expect(t, c.troupe, token, nil, put(key))
	expect(t, c.troupe, token, nil, watch(key))
}

func watch(key string) request {
	return func(ctx context.Context, api clustertest.API) error {
		stream, err := api.Watch(ctx)
		if err != nil {
			return err
		}
		create := &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: []byte(key)}}
		if err := stream.Send(&pb.WatchRequest{RequestUnion: create}); err != nil {
			return err
		}
		r, err := stream.Recv()
		if r.GetCanceled() {
			return errors.New(r.CancelReason)
		}
		return err
	}
}
