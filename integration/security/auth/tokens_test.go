//go:build slow

package auth

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"golang.org/x/crypto/bcrypt"

	"troupe/integration/harness"
	"troupe/integration/testpki"
)

// expectAccess checks a read and a write of /a/k.
func (c caller) expectAccess(t *testing.T, want string) {
	t.Helper()
	c.expect(t, want, "KV/Range", `{"key":'/a/k'}`)
	c.expect(t, want, "KV/Put", `{"key":'/a/k'}`)
}

// writerClient returns etcd's client, which logs in again when its token is rejected.
func (f *fixture) writerClient(t *testing.T) *clientv3.Client {
	t.Helper()
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{f.URL}, DialTimeout: waitTimeout, Logger: zap.NewNop(),
		Username: "writer", Password: password("writer")})
	must(t, err)
	t.Cleanup(func() { _ = client.Close() })
	return client
}

func TestSimpleToken_IsValidUntilCredentialsChange(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	f := start(t)
	client := f.writerClient(t)
	f.addUser(t, "other")
	f.writer.expectAccess(t, ok)
	secret, index, _ := strings.Cut(f.writer.token, ".")
	for _, token := range []string{secret, secret + ".", "." + index, secret + ".1", secret + ".-1", secret + ".0" + index,
		f.writer.token + ".1", secret[1:] + "." + index, basic("writer", password("writer"))} {
		f.writer.withToken(token, token).expectAccess(t, invalidToken)
	}

	f.root.do(t, "Auth/UserChangePassword", credentials("writer"))
	f.writer.expectAccess(t, invalidToken)

	f.writer = f.login(t, "writer")
	f.root.do(t, "Auth/UserDelete", `{"name":"writer"}`)
	f.root.do(t, "Auth/UserAdd", credentials("writer"))
	f.root.do(t, "Auth/UserGrantRole", `{"user":"writer","role":"writer"}`)
	f.writer.expectAccess(t, invalidToken)
	if r := <-client.Watch(harness.Context(t, waitTimeout), "/a/k", clientv3.WithRev(1)); len(r.Events) == 0 {
		t.Errorf("the client of a re-added user cannot watch: %v", r.Err())
	}

	earlier := f.login(t, "writer")
	f.root.do(t, "Auth/AuthDisable", `{}`)
	earlier.expectAccess(t, ok) // tokens are ignored while auth is disabled
	f.invalid.expectAccess(t, ok)
	f.invalid.watch(t, "/b/k")
	f.enable(t)
	earlier.expectAccess(t, invalidToken)
}

// A client logs in again after "invalid auth token", but not after "permission denied".
func TestSimpleToken_ExpiryRefusesOnlyNewWatches(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	f := prepare(t, harness.Options{Args: []string{"--auth-token-ttl=1"}}).enable(t)
	client := f.writerClient(t)
	var s stream
	harness.Eventually(t, waitTimeout, "a watch is created before its token expires", func() error {
		f.reader = f.login(t, "reader")
		s = f.reader.open(t, "Watch/Watch", createWatch(1, "/a/k"))
		if _, got := s.receive(t); got != ok {
			return fmt.Errorf("create: %s", got)
		}
		return nil
	})
	harness.Eventually(t, waitTimeout, "the token expires", func() error {
		<-time.After(2200 * time.Millisecond) // each use extends it
		if _, got := f.reader.call(t, "KV/Range", `{"key":'/a/k'}`); got != invalidToken {
			return fmt.Errorf("range: %s", got)
		}
		return nil
	})
	s.send(t, createWatch(2, "/a/k"))
	s.expect(t, cancelled(invalidToken))
	_, err := client.Put(harness.Context(t, waitTimeout), "/a/k", "v")
	must(t, err)
	if r := s.expect(t, ok).(*pb.WatchResponse); len(r.Events) != 1 {
		t.Errorf("got %v, want an event of the running watch", r)
	}
}

func TestCertificate_CommonNameIsTheUser(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	ca := testpki.NewCA("ca")
	f := prepare(t, harness.Options{CA: ca})
	f.root.do(t, "Auth/UserAdd", `{"name":"member","options":{"no_password":true}}`) // the server's own CN
	f.root.do(t, "Auth/UserGrantRole", `{"user":"member","role":"root"}`)
	f.enable(t)
	as := func(cn string) caller {
		server := &harness.Server{URL: f.URL, TLS: ca.Issue(testpki.Spec{CN: cn}).ClientConfig(ca)}
		return caller{server: server, conn: server.Conn(t), name: "CN=" + cn}
	}
	writer, admin, nameless := as("writer"), as("member"), as("")
	writer.expectAccess(t, ok)
	writer.expect(t, denied, "KV/Range", `{"key":'/b/k'}`)
	writer.expect(t, denied, "Auth/UserList", `{}`)
	writer.expect(t, ok, "Lock/Lock", `{"name":'/a/lock'}`)
	f.expectEvent(t, writer.watch(t, "/a/k"), "/a/k")
	as("nobody").expectAccess(t, denied)
	as("nobody").expect(t, "FailedPrecondition: etcdserver: user name not found", "Auth/UserList", `{}`)
	admin.expect(t, ok, "Auth/UserList", `{}`)
	admin.expect(t, "Unknown: auth: authentication failed, password was given for no password user",
		"Auth/Authenticate", `{"name":"member"}`)

	// A token takes precedence.
	admin.withToken("stranger", f.stranger.token).expectAccess(t, denied)
	admin.withToken("invalid token", unknownToken).expectAccess(t, invalidToken)

	// A certificate without a CN has no permissions, but is enough for "etcdctl endpoint health" and "status".
	nameless.expectAccess(t, denied)
	nameless.expect(t, noUser, "Auth/UserList", `{}`)
	for _, method := range []string{"Maintenance/Alarm", "Maintenance/Status", "Cluster/MemberList"} {
		nameless.expect(t, ok, method, `{}`)
	}
	nameless.expect(t, ok, "Lease/LeaseGrant", `{"ID":1,"TTL":3600}`)
	writer.expect(t, ok, "KV/Put", `{"key":'/a/leased',"lease":1}`)
	nameless.expect(t, denied, "Lease/LeaseRevoke", `{"ID":1}`)

	t.Run("JSON uses neither the client's CN nor the server's", func(t *testing.T) {
		harness.TroupeOnly(t, "etcd refuses a client's CN, and falls back to the server's")
		for _, who := range []caller{nameless, admin} {
			for _, route := range []string{"/v3/kv/range", "/v3beta/kv/put", "/v3/maintenance/status"} {
				if got := who.post(t, route, `{"key":'/a/k'}`); !strings.Contains(got, "user name is empty") {
					t.Errorf("%s as %s: got %s, want an anonymous caller", route, who.name, got)
				}
			}
		}
		if got := admin.post(t, "/v3/auth/authenticate", credentials("reader")); got != ok {
			t.Errorf("login: %s", got)
		}
		reader := admin.withToken("reader", f.reader.token)
		if got := reader.post(t, "/v3/kv/range", `{"key":'/a/k'}`); got != ok {
			t.Errorf("with a token: %s", got)
		}
		if got := reader.post(t, "/v3/kv/put", `{"key":'/a/k'}`); !strings.Contains(got, "permission denied") {
			t.Errorf("got %s, want the token's permissions", got)
		}
	})
	if got := nameless.withToken("reader", f.reader.token).post(t, "/v3/kv/range", `{"key":'/a/k'}`); got != ok {
		t.Errorf("JSON with a token: %s", got)
	}
}

func TestCertificate_IsNoUserWithoutClientCertAuth(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	f := prepare(t, harness.Options{CA: testpki.NewCA("ca"), Args: []string{"--client-cert-auth=false"}})
	f.addUser(t, "client", prefix("READWRITE", "/a")) // the CN of the harness's certificate
	f.enable(t).anonymous.expectAccess(t, noUser)
}

func TestLoginFlood_WaitsWhileRequestsAreServed(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	harness.TroupeOnly(t, "etcd hashes every password at once")
	const logins = 5000
	f := start(t)
	// A well-formed bcrypt hash of cost 12 that matches no password.
	f.root.do(t, "Auth/UserAdd", `{"name":"slow","hashedPassword":'$2a$12$`+strings.Repeat(".", 53)+`'}`)
	ctx, stop := context.WithTimeout(t.Context(), waitTimeout)
	var flood sync.WaitGroup
	defer flood.Wait()
	defer stop()
	auth, outcomes := pb.NewAuthClient(f.Conn(t)), make(chan string, logins)
	for range logins {
		flood.Go(func() {
			_, err := auth.Authenticate(ctx, &pb.AuthenticateRequest{Name: "slow", Password: "guess"})
			outcomes <- outcomeOf(err)
		})
	}
	harness.Eventually(t, waitTimeout, "all logins wait or have been checked", func() error {
		_, page := f.Page(t, "/metrics")
		_, gauge, _ := strings.Cut(page, "\ntroupe_auth_bcrypt_pending ")
		var pending int
		if _, err := fmt.Sscan(gauge, &pending); err != nil || pending+len(outcomes) < logins {
			return fmt.Errorf("%d wait (error: %w)", pending, err)
		}
		return nil
	})
	for range len(outcomes) {
		if got := <-outcomes; got != loginFailed {
			t.Fatalf("got %q, want every login to wait for its check", got)
		}
	}
	for range 10 {
		f.writer.expectAccess(t, ok)
	}
	stop()
	harness.Eventually(t, waitTimeout, "logins work after the flood", func() error {
		if _, got := f.anonymous.call(t, "Auth/Authenticate", credentials("writer")); got != ok {
			return fmt.Errorf("login: %s", got)
		}
		return nil
	})
}

func TestUserAdd_UsesTheHashInEitherForm(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	harness.TroupeOnly(t, "etcd ignores the hash and sets the empty password")
	f := start(t)
	hash, err := bcrypt.GenerateFromPassword([]byte(password("hashed")), bcrypt.MinCost)
	must(t, err)
	for _, quote := range []string{`'`, `"`} {
		f.root.do(t, "Auth/UserAdd", `{"name":"hashed","hashedPassword":`+quote+string(hash)+quote+`}`)
		f.login(t, "hashed")
		f.anonymous.expect(t, loginFailed, "Auth/Authenticate", `{"name":"hashed"}`)
		f.root.do(t, "Auth/UserDelete", `{"name":"hashed"}`)
	}
}
