//go:build slow

package auth

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"

	"troupe/integration/harness"
	"troupe/proto"
)

// clientAction is what an application does with the keys under a name. Each run has a new session.
type clientAction func(ctx context.Context, s *concurrency.Session, name string) error

var clientActions = map[string]clientAction{
	"get": func(ctx context.Context, s *concurrency.Session, name string) error {
		_, err := s.Client().Get(ctx, name)
		return err
	},
	"put": func(ctx context.Context, s *concurrency.Session, name string) error {
		_, err := s.Client().Put(ctx, name, "v")
		return err
	},
	"watch": func(ctx context.Context, s *concurrency.Session, name string) error {
		r := <-s.Client().Watch(ctx, name, clientv3.WithPrefix(), clientv3.WithCreatedNotify())
		return errors.Join(r.Err(), ctx.Err())
	},
	"txn": func(ctx context.Context, s *concurrency.Session, name string) error {
		_, err := s.Client().Txn(ctx).If(clientv3.Compare(clientv3.Version(name+"/a"), "=", 0)).
			Then(clientv3.OpPut(name+"/a", "v"), clientv3.OpDelete(name+"/b")).Else(clientv3.OpGet(name + "/c")).Commit()
		return err
	},
	"lock": func(ctx context.Context, s *concurrency.Session, name string) error {
		lock := concurrency.NewMutex(s, name)
		if err := lock.Lock(ctx); err != nil {
			return err
		}
		return lock.Unlock(ctx)
	},
	"election": func(ctx context.Context, s *concurrency.Session, name string) error {
		election := concurrency.NewElection(s, name)
		if err := election.Campaign(ctx, "first"); err != nil {
			return err
		}
		_, err := election.Leader(ctx)
		return errors.Join(err, election.Proclaim(ctx, "second"), election.Resign(ctx))
	},
	"lock-api": func(ctx context.Context, s *concurrency.Session, name string) error {
		return s.Client().ActiveConnection().Invoke(ctx, "/v3lockpb.Lock/Lock",
			&proto.LockRequest{Name: []byte(name), Lease: int64(s.Lease())}, &proto.LockResponse{})
	},
	"election-api": func(ctx context.Context, s *concurrency.Session, name string) error {
		return s.Client().ActiveConnection().Invoke(ctx, "/v3electionpb.Election/Campaign",
			&proto.CampaignRequest{Name: []byte(name), Lease: int64(s.Lease())}, &proto.CampaignResponse{})
	},
}

// attempt runs an action as a program that has just started.
func (f *fixture) attempt(t *testing.T, user string, action clientAction) error {
	t.Helper()
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{f.URL}, Username: user, Password: password(user),
		DialTimeout: waitTimeout, Logger: zap.NewNop()})
	must(t, err)
	defer client.Close()
	session, err := concurrency.NewSession(client)
	must(t, err)
	defer func() { _ = session.Close() }() // the action's error is the result
	return action(harness.Context(t, waitTimeout), session, "/jobs/"+user)
}

// addUserWithRoles adds a user with empty roles, none of which has the user's name.
func (f *fixture) addUserWithRoles(t *testing.T, user string, roles int) {
	t.Helper()
	f.root.do(t, "Auth/UserAdd", credentials(user))
	for i := range roles {
		role := fmt.Sprint("role", i, "-of-", user)
		f.root.do(t, "Auth/RoleAdd", fmt.Sprintf(`{"name":%q}`, role))
		f.root.do(t, "Auth/UserGrantRole", fmt.Sprintf(`{"user":%q,"role":%q}`, user, role))
	}
}

func TestDenials_TheGrantsAllowTheClientsNextAttempt(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	harness.TroupeOnly(t, troupePage)
	f := start(t)
	for name, action := range clientActions {
		for roles := range 3 {
			user := fmt.Sprint(name, roles)
			t.Run(user, func(t *testing.T) {
				f.addUserWithRoles(t, user, roles)
				if err := f.attempt(t, user, action); err == nil || !strings.Contains(err.Error(), "permission denied") {
					t.Fatalf("before the grants: %v", err)
				}
				d := f.lastDenial(t, user)
				f.asRoot(t, strings.Join(d.Commands, " && "))
				if !f.lastDenial(t, user).Allowed {
					t.Errorf("the page does not count %q as enough", d.Commands)
				}
				if err := f.attempt(t, user, action); err != nil {
					t.Errorf("after %q: %v", d.Commands, err)
				}
				f.login(t, user).expect(t, denied, "KV/Range", `{"key":'/jobs/other'}`)
			})
		}
	}
}

// The page is reloaded every few seconds, so an administrator sees new advice after each command.
func TestDenials_TheGrantsBringNoRoleOfOthers(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	harness.TroupeOnly(t, troupePage)
	f := start(t)
	f.addUserWithRoles(t, "app", 2)
	f.asRoot(t, "troupectl role add app && troupectl role grant-permission app read /b/k")
	app := f.login(t, "app")
	app.expect(t, denied, "KV/Put", `{"key":'/c'}`)
	for _, want := range []string{"role add app-2", "user grant-role app app-2", "role grant-permission app-2 write /c"} {
		d := f.lastDenial(t, "app")
		if len(d.Commands) == 0 || d.Commands[0] != "troupectl "+want {
			t.Fatalf("got %+v, want %q first", d, want)
		}
		f.asRoot(t, d.Commands[0])
	}
	app.do(t, "KV/Put", `{"key":'/c'}`)
	app.expect(t, denied, "KV/Range", `{"key":'/b/k'}`)
}

func TestDenials_SayWhyNoCommandHelps(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	harness.TroupeOnly(t, troupePage)
	f := start(t)
	expectNote := func(client, want string) {
		t.Helper()
		d := f.lastDenial(t, client)
		if d.Allowed || len(d.Commands) > 0 || len(d.Notes) != 1 || !strings.Contains(d.Notes[0], want) {
			t.Fatalf("got %+v, want only a note with %q", d, want)
		}
		if text := f.asRoot(t, "troupectl clients"); !strings.Contains(text, d.Notes[0]) {
			t.Errorf("troupectl clients lacks the note:\n%s", text)
		}
	}
	long := fmt.Sprintf(`{"key":'/long/%s'}`, strings.Repeat("k", 600))
	for _, c := range []struct{ call, request, note string }{
		{"KV/Range", `{"key":"YQpi"}`, "not printable"}, // a newline
		{"KV/Range", `{"key":"/w=="}`, "not printable"}, // the byte 0xff
		{"KV/Range", `{"key":'z',"range_end":'a'}`, "ends before it begins"},
		{"Auth/UserList", `{}`, "Only the root role"},
		{"KV/Range", long, "too long"},
	} {
		f.stranger.expect(t, denied, c.call, c.request)
		expectNote("stranger", c.note)
	}
	f.asRoot(t, "troupectl role grant-permission --prefix stranger read /long/")
	f.stranger.do(t, "KV/Range", long)
	if d := f.lastDenial(t, "stranger"); !d.Allowed {
		t.Errorf("after the grant of a prefix: %+v", d)
	}

	const fiveKeys = `{"compare":[{"key":'1'},{"key":'2'},{"key":'3'},{"key":'4'},{"key":'5'}]}`
	f.stranger.expect(t, denied, "KV/Txn", fiveKeys)
	f.asRoot(t, strings.Join(f.lastDenial(t, "stranger").Commands, " && "))
	expectNote("stranger", "repeat the call")
	f.stranger.expect(t, denied, "KV/Txn", fiveKeys)
	f.asRoot(t, strings.Join(f.lastDenial(t, "stranger").Commands, " && "))
	f.stranger.do(t, "KV/Txn", fiveKeys)

	f.anonymous.expect(t, noUser, "KV/Put", `{"key":'/a/k'}`)
	expectNote("127.0.0.1", "without a user")
	f.reader.expect(t, denied, "KV/Put", `{"key":'/a/k'}`)
	f.asRoot(t, "troupectl user delete reader")
	expectNote("reader", "was deleted")
}

func TestDenials_OutlastTheChecksOfTroupectl(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	harness.TroupeOnly(t, troupePage)
	f := start(t)
	f.anonymous.expect(t, noUser, "KV/Put", `{"key":'/a/k'}`)
	f.reader.expect(t, denied, "KV/Put", `{"key":'/a/k'}`)
	for _, user := range []string{"root", "reader"} {
		for _, command := range []string{"status", "doctor", "endpoint health", "clients", "member list", "find k"} {
			// Some of these fail for the reader, and doctor may warn.
			f.asRoot(t, fmt.Sprintf("ETCDCTL_USER=%s:%s troupectl %s || true", user, password(user), command))
		}
	}
	if code, _ := f.reader.get(t, "/debug/clients"); code != http.StatusForbidden {
		t.Errorf("the page has status %d", code)
	}
	for _, client := range []string{"127.0.0.1", "reader"} {
		if d := f.lastDenial(t, client); d.Operation != "Put" {
			t.Errorf("the last denial of %s is %+v", client, d)
		}
	}
}

func TestDenials_HaveOnlyWhatEndsACommandOfTroupectl(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	harness.TroupeOnly(t, troupePage)
	f := start(t)
	f.addUser(t, "feeder", prefix("WRITE", "/a"))
	asFeeder := "ETCDCTL_USER=feeder:" + password("feeder") + " troupectl "
	f.asRoot(t, "troupectl get --prefix /a/ -w json | "+asFeeder+"backup import --overwrite --allow-empty-values")
	if d := f.lastDenial(t, "feeder"); d.Operation != "" {
		t.Errorf("an import that has succeeded has left %+v", d)
	}
	f.asRoot(t, "! "+asFeeder+"find k /b/")
	f.asRoot(t, strings.Join(f.lastDenial(t, "feeder").Commands, " && "))
	f.asRoot(t, asFeeder+"find k /b/")
}
