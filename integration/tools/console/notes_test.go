//go:build slow

package console

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

func TestFind_OpensAtAMatchThatTheValueDoesNotShowAsTyped(t *testing.T) {
	_, s, u := startSingle(t)
	for i, c := range []struct{ value, text, marked string }{
		{`{"city":"in M\u00fcnchen"}`, "München", `>M\u00fcnchen</mark>`},
		{`["\ud83d\ude00\n\"R\u0026D\""]`, "R&D", `>R\u0026D</mark>`},
		{strings.Repeat("\xff", 100_014) + "<needle>", "<needle>", "&lt;n</mark>|"},
		{objectWithHost("ConfigMap", "a\x01\"b\""), `"b"`, "</mark>"},
	} {
		key := fmt.Sprint("/k", i)
		s.put(key, c.value)
		found := u.get("find?within=" + key + "&q=" + url.QueryEscape(c.text))
		u.get(found.linkNamed(key)).is(http.StatusOK, `<mark id="match"`, c.marked)
	}
}

func TestPutBack_NamesTheRevisionOfAHiddenValue(t *testing.T) {
	_, s, u := startSingle(t, "--write")
	old := s.put("/secrets/db", "hunter1")
	later := s.put("/other", "")
	s.put("/secrets/db", "hunter2")
	u.get(fmt.Sprint("change?do=put-back&key=/secrets/db&rev=", later)).
		is(http.StatusOK, fmt.Sprint("the value of revision ", old, " again"), "!hunter")
}

func TestLease_AnIDThatFitsTwoLeasesLinksToTheOther(t *testing.T) {
	_, s, u := startSingle(t)
	grant := func(id int64) {
		_, err := pb.NewLeaseClient(s.ActiveConnection()).
			LeaseGrant(harness.Context(t, waitTimeout), &pb.LeaseGrantRequest{ID: id, TTL: 3600})
		must(t, err)
	}
	grant(0x1000)
	u.get("lease?id=1000&typed=1").is(http.StatusOK, "!decimal")
	grant(1000)
	both := u.get("lease?id=1000&typed=1").is(http.StatusOK, "Lease 1000", "As a decimal one")
	u.get(both.linkNamed("3e8")).is(http.StatusOK, "Lease 3e8", "!decimal")
}

func TestWriteMode_PromisesOnlyWhatTheUserMayDo(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	c := clustertest.Start(t, clustertest.Options{Kinds: clustertest.Of(1, harness.Troupe),
		Args: []string{"--bcrypt-cost=4"}})
	m := c.Members[0]
	with := func(flags ...string) *ui { return startUI(t, append(flags, "--write", "--endpoints="+m.URL)...) }
	with().get("key?key=/drop/a").is(http.StatusOK, ">can write<")
	for _, line := range []string{
		"role add app", "role grant-permission app write /drop/ --prefix", "user add app:word", "user grant-role app app",
	} {
		if out := ctl(t, m.URL, strings.Fields(line)...); out.Code != 0 {
			t.Fatalf("%s: %+v", line, out)
		}
	}
	c.EnableAuth(t)
	login, err := pb.NewAuthClient(m.Conn(t)).
		Authenticate(harness.Context(t, waitTimeout), &pb.AuthenticateRequest{Name: "app", Password: "word"})
	must(t, err)
	for _, unnamed := range []*ui{with(), with("--auth-jwt-token=" + login.Token)} {
		unnamed.get("key?key=/drop/a").is(http.StatusForbidden, "permissions unknown", "!can write")
	}
	with("--user=app:word").post("change?do=create", "typed=/drop/a&value=v").
		is(http.StatusForbidden, "needs read permission as well", "!to change this key")
}

// Otherwise an administrator who looks at the keys as an application's user would be advised to grant it all keys.
func TestPages_ReplaceNoDenialOfTheUser(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	c := clustertest.Start(t, clustertest.Options{Kinds: clustertest.Of(1, harness.Troupe),
		Args: []string{"--bcrypt-cost=4"}})
	m := c.Members[0]
	for _, line := range []string{
		"role add app", "role grant-permission app read /app/ --prefix", "user add app:word", "user grant-role app app",
	} {
		if out := ctl(t, m.URL, strings.Fields(line)...); out.Code != 0 {
			t.Fatalf("%s: %+v", line, out)
		}
	}
	c.EnableAuth(t)
	login, err := pb.NewAuthClient(m.Conn(t)).
		Authenticate(harness.Context(t, waitTimeout), &pb.AuthenticateRequest{Name: "app", Password: "word"})
	must(t, err)
	ctl(t, m.URL, "--user=app:word", "put", "/app/k", "v")
	ctl(t, m.URL, "del", "/app/k")
	for _, credentials := range []string{"--user=app:word", "--auth-jwt-token=" + login.Token, "--user="} {
		u := startUI(t, credentials, "--write", "--endpoints="+m.URL)
		for _, page := range []string{"", "keys", "changes", "find?q=k", "leases", "members"} {
			u.get(page)
		}
	}
	out := ctl(t, m.URL, "--user=root:"+clustertest.RootPassword, "clients")
	must(t, contains(out.Stdout, "names a user (DeleteRange from", `app needs write on the key "/app/k"`))
}
