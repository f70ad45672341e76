//go:build slow

package auth

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"troupe/integration/harness"
)

type denial struct {
	Client, Operation, Reason string
	Allowed                   bool `json:"allowed_since"`
	Commands, Notes           []string
}

func (f *fixture) lastDenial(t *testing.T, client string) denial {
	t.Helper()
	var page struct{ Denials []denial }
	_, body := f.root.get(t, "/debug/clients?format=json")
	must(t, json.Unmarshal([]byte(body), &page))
	for _, d := range page.Denials {
		if d.Client == client {
			return d
		}
	}
	return denial{}
}

// asRoot runs a command line in a shell, as an administrator would paste it.
func (f *fixture) asRoot(t *testing.T, line string) string {
	t.Helper()
	dir := t.TempDir()
	must(t, os.Symlink(harness.TroupeCtlPath(t), filepath.Join(dir, "troupectl")))
	out := harness.Run(t, harness.Command{Program: "/bin/sh", Args: []string{"-c", line}, Env: []string{"PATH=" + dir,
		"ETCDCTL_ENDPOINTS=" + f.URL, "ETCDCTL_USER=root:" + password("root")}})
	if out.Code != 0 {
		t.Fatalf("%s: %+v", line, out)
	}
	return out.Stdout
}

func TestDenials_NameTheGrantThatAllowsTheCall(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	harness.TroupeOnly(t, troupePage)
	f := start(t)
	f.root.do(t, "Lease/LeaseGrant", `{"ID":1,"TTL":3600}`)
	f.root.do(t, "KV/Put", `{"key":'/b/leased',"lease":1}`)
	for i, c := range []struct{ call, request, reason string }{
		{"KV/Range", `{"key":'traefik',"range_end":'traefil'}`, `needs read on the prefix "traefik"`},
		{"KV/Range", `{"key":'\0',"range_end":'\0'}`, "needs read on all keys"},
		{"KV/Range", `{"key":'/b',"range_end":'\0'}`, `needs read on the keys from "/b" on`},
		{"Watch/Watch", `{"create_request":{"key":'-x',"range_end":'y z'}}`,
			`needs read on the keys from "-x" up to "y z"`},
		{"KV/Put", `{"key":'/b/$(exit 1);',"prev_kv":true}`, `needs readwrite on the key "/b/$(exit 1);"`},
		{"KV/DeleteRange", `{"key":'/a/',"range_end":'/a0'}`, `needs write on the prefix "/a/"`},
		{"KV/Txn", `{"compare":[{"key":'/b/k'}]}`, `needs read on the key "/b/k"`},
		{"KV/Range", `{"key":'/s/*'}`, `needs read on the key "/s/*"`},
		{"KV/Txn", `{"compare":[{"key":'/a/k'},{"key":'/c'}],"failure":[{"request_put":{"key":'/d'}}]}`,
			`needs read on the key "/c", write on the key "/d"`},
		{"Lease/LeaseKeepAlive", `{"ID":1}`, `needs write on the key "/b/leased"`},
	} {
		user := f.newUser(t, fmt.Sprint("team", i), prefix("READ", "/a"))
		if _, got := user.call(t, c.call, c.request); got != denied && got != cancelled(denied) {
			t.Fatalf("%s: %s", c.request, got)
		}
		d := f.lastDenial(t, user.name)
		if d.Reason != c.reason || d.Allowed {
			t.Errorf("%s: got %+v, want %q", c.request, d, c.reason)
		}
		text := f.asRoot(t, "troupectl clients")
		for _, command := range d.Commands {
			if !strings.Contains(text, user.name+" "+c.reason) || !strings.Contains(text, "  "+command+"\n") {
				t.Errorf("troupectl clients lacks %q:\n%s", command, text)
			}
			f.asRoot(t, command)
		}
		user.do(t, c.call, c.request)
		user.do(t, "KV/Range", `{"key":'/a/k'}`) // no grant has replaced what it had
		if d := f.lastDenial(t, user.name); !d.Allowed || len(d.Commands) > 0 {
			t.Errorf("%s: after the grant: %+v", c.request, d)
		}
	}
}

func TestDenials_OnlyRootSeesThem(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	harness.TroupeOnly(t, troupePage)
	f := start(t)
	const secret = "<b>plum-4711"
	f.stranger.expect(t, denied, "KV/Range", `{"key":'/b/x/`+secret+`'}`)
	f.writer.expect(t, denied, "Auth/UserList", `{}`)
	f.anonymous.expect(t, noUser, "KV/Put", `{"key":'/a/k'}`)
	f.invalid.expect(t, invalidToken, "KV/Range", `{"key":'/a/k'}`)
	if d := f.lastDenial(t, "writer"); d.Reason != "needs the root role" || len(d.Commands) > 0 {
		t.Errorf("got %+v", d)
	}
	if d := f.lastDenial(t, "127.0.0.1"); d.Operation != "Put" || !strings.Contains(d.Reason, "no token") {
		t.Errorf("got %+v", d)
	}
	if _, page := f.root.get(t, "/debug/clients?format=html"); strings.Contains(page, secret) ||
		!strings.Contains(page, "needs read on the key &#34;/b/x/&lt;b&gt;plum-4711") {
		t.Errorf("the page does not have the key as text:\n%s", page)
	}
	expectHidden := func(who caller, path string, want int) {
		t.Helper()
		if code, page := who.get(t, path); code != want || strings.Contains(page, "plum") {
			t.Errorf("%s gets status %d for %s:\n%s", who.name, code, path, page)
		}
	}
	expectHidden(f.writer, "/debug/clients", http.StatusForbidden)
	expectHidden(f.anonymous, "/debug/clients", http.StatusUnauthorized)
	expectHidden(f.anonymous, "/metrics", http.StatusOK)
	expectHidden(f.root, "/debug/clients?only=load", http.StatusOK) // peers get the same
	f.root.do(t, "Auth/AuthDisable", `{}`)
	expectHidden(f.anonymous, "/debug/clients?format=json", http.StatusOK)
}
