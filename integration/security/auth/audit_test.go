//go:build slow

package auth

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io/fs"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"troupe/integration/harness"
)

// auditLines returns the records as text, after checking their times and addresses.
func auditLines(t *testing.T, path string) (lines []string) {
	t.Helper()
	text, err := os.ReadFile(path)
	must(t, err)
	for line := range strings.Lines(string(text)) {
		var r struct {
			Time                         time.Time
			Remote                       netip.AddrPort
			Kind, User, Operation, Error string
			Targets                      json.RawMessage
			Revision                     json.Number
		}
		decoder := json.NewDecoder(strings.NewReader(line))
		decoder.DisallowUnknownFields()
		if err := decoder.Decode(&r); err != nil || r.Time.IsZero() || !r.Remote.Addr().IsLoopback() {
			t.Errorf("want a record with a time and the client's address, got %s (%v)", line, err)
		}
		fields := []string{r.Kind, r.User, r.Operation, string(r.Targets), r.Revision.String(), r.Error}
		lines = append(lines, strings.Join(slices.DeleteFunc(fields, func(s string) bool { return s == "" }), " "))
	}
	return lines
}

func TestAuditLog_RecordsWritesChangesLoginsAndDenials(t *testing.T) {
	t.Parallel()
	harness.TroupeOnly(t, "etcd has no audit log")
	path := filepath.Join(t.TempDir(), "audit.log")
	f := start(t, "--audit-log="+path)
	f.writer.do(t, "KV/Put", `{"key":'/a/first',"value":'v'}`)
	f.reader.do(t, "KV/Range", `{"key":'/a/k'}`)
	f.root.do(t, "Auth/UserList", `{}`)
	f.writer.post(t, "/v3/kv/deleterange", `{"key":'/a/',"range_end":'/a0'}`)
	f.writer.do(t, "KV/Txn", `{"success":[{"request_txn":{"success":[{"request_put":{"key":'/a/then'}}]}}],
		"failure":[{"request_put":{"key":'/a/else'}}]}`)
	f.writer.call(t, "KV/Put", `{"key":'/a/k',"lease":255}`)
	f.writer.do(t, "Lease/LeaseGrant", `{"ID":255,"TTL":3600}`)
	f.writer.do(t, "Lock/Lock", `{"name":'/a/lock',"lease":255}`)
	f.root.do(t, "Auth/RoleGrantPermission", `{"name":"reader","perm":{"key":'/c'}}`)
	f.root.do(t, "Auth/UserChangePassword", credentials("stranger"))
	f.login(t, "stranger")
	f.anonymous.call(t, "Auth/Authenticate", `{"name":"root","password":"wrong"}`)
	f.reader.call(t, "KV/Put", "{\"key\":'/a/two\nlines'}")
	f.anonymous.call(t, "KV/Range", `{"key":'/a/k'}`)
	f.invalid.call(t, "Maintenance/Snapshot", `{}`)
	f.reader.call(t, "Watch/Watch", createWatch(1, "/b/k"))
	f.reader.get(t, "/debug/keyspace")
	f.Terminate(t)
	want := []string{
		`write writer Put [{"op":"put","key":"/a/first"}] 4`,
		`write writer DeleteRange [{"op":"delete","key":"/a/","range_end":"/a0"}] 5`,
		`write writer Txn [{"op":"put","key":"/a/then"}] 6`,
		`write writer Put [{"op":"put","key":"/a/k","lease":"ff"}] etcdserver: requested lease not found`,
		`write writer LeaseGrant [{"lease":"ff"}] 6`,
		`write writer Txn [{"op":"put","key":"/a/lock/ff","lease":"ff"}] 7`,
		`auth-change root AuthRoleGrantPermission [{"key":"/c","role":"reader","permission":"READ"}] 7`,
		`auth-change root AuthUserChangePassword [{"user":"stranger"}] 7`,
		`login stranger Authenticate`,
		`login root Authenticate etcdserver: authentication failed, invalid user ID or password`,
		`denial reader Put [{"op":"put","key":"/a/two\nlines"}] etcdserver: permission denied`,
		`denial Range [{"key":"/a/k"}] etcdserver: user name is empty`,
		`denial Snapshot etcdserver: invalid auth token`,
		`denial reader Watch [{"key":"/b/k"}] etcdserver: permission denied`,
		`denial reader /debug/keyspace etcdserver: permission denied`,
	}
	got := auditLines(t, path)
	if first := slices.Index(got, want[0]); first < 0 || !slices.Equal(got[first:], want) {
		t.Errorf("got\n%s\nwant it to end with\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
	if !slices.Contains(got, `write Put [{"op":"put","key":"/b/k"}] 3`) {
		t.Error("a write from before auth was enabled is missing")
	}
}

func TestAuditLog_RecordsEveryDeniedRPCOnce(t *testing.T) {
	t.Parallel()
	harness.TroupeOnly(t, "etcd has no audit log")
	path := filepath.Join(t.TempDir(), "audit.log")
	f := start(t, "--audit-log="+path)
	seed(t, f)
	cases := slices.DeleteFunc(slices.Clone(rpcCases), func(c rpcCase) bool { return c.level <= anyUser })
	for _, c := range cases {
		f.root.do(t, "KV/Put", `{"key":'separator'}`)
		f.stranger.call(t, c.method, c.requestFor(t, f))
	}
	f.Terminate(t)
	sections := strings.Split(strings.Join(auditLines(t, path), "\n"), "separator")[1:]
	if len(sections) != len(cases) {
		t.Fatalf("got %d separators, want %d", len(sections), len(cases))
	}
	for i, c := range cases {
		if strings.Count(sections[i], "denial stranger ") != 1 {
			t.Errorf("%s %s: want one denial, got %s", c.method, c.request, sections[i])
		}
	}
}

func TestSecrets_AppearInNoOutput(t *testing.T) {
	t.Parallel()
	harness.TroupeOnly(t, "etcd has no audit log or debug pages")
	key := newKey(t, "HS256")
	for kind, options := range map[string]string{"simple": "", "jwt": ",sign-method=HS256,priv-key=" + key.private} {
		t.Run(kind, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "audit.log")
			f := start(t, "--auth-token="+kind+options, "--audit-log="+path, "--log-level=debug", "--metrics=extensive",
				"--warning-unary-request-duration=1ns", "--warning-apply-duration=1ns")
			secrets := append(f.sendSecrets(t), strings.TrimSpace(string(key.key.([]byte))))
			browser := f.anonymous.withToken("browser", basic("root", password("root")))
			for _, page := range []string{"/metrics", "/debug/actors", "/debug/clients", "/debug/keyspace", "/debug/vars"} {
				for _, format := range []string{"html", "text", "json"} {
					code, body := browser.get(t, page+"?format="+format)
					if code != http.StatusOK {
						t.Errorf("%s as %s: %d %s", page, format, code, body)
					}
					checkAbsent(t, page, body, secrets...)
				}
			}
			checkAbsent(t, "Introspect", fmt.Sprint(f.root.do(t, "Introspect/Get", `{}`)), secrets...)
			f.logSlowRequests(t)
			f.Terminate(t)
			checkAbsent(t, "the server log", strings.Join(f.Log().Lines(), "\n"), secrets...)
			checkAbsent(t, "the audit log", strings.Join(auditLines(t, path), "\n"), secrets...)
			must(t, filepath.WalkDir(f.Dir, func(path string, entry fs.DirEntry, err error) error {
				if err != nil || entry.IsDir() || filepath.Ext(path) == ".tmp" {
					return err
				}
				data, err := os.ReadFile(path)
				checkAbsent(t, path, string(data), password(""))
				return err
			}))
		})
	}
}

// sendSecrets sends passwords and tokens in every way, accepted and refused. It returns the texts to look for.
func (f *fixture) sendSecrets(t *testing.T) []string {
	secrets := []string{password(""), "$2a$04", "secret-value", "root:" + password("")[:7]}
	for _, who := range f.callers() {
		who.open(t, "Watch/Watch", createWatch(1, "/a/k")).receive(t) // stays open for the pages to show
		who.watchOverWebsocket(t, "Sec-Websocket-Protocol")
		who.watchOverWebsocket(t, "Cookie")
		who.get(t, "/debug/clients")
		who.withToken("browser", basic(who.name, password("mistyped"))).get(t, "/debug/clients")
		who.post(t, "/v3/auth/authenticate", `{"name":"root","password":`+password("unquoted")+`}`)
		for _, c := range [][2]string{
			{"KV/Put", `{"key":'/a/k',"value":'secret-value'}`},
			{"Auth/Authenticate", credentials("reader")},
			{"Auth/Authenticate", `{"name":"root","password":"` + password("mistyped") + `"}`},
			{"Auth/UserAdd", credentials("new")},
			{"Auth/UserAdd", credentials(strings.Repeat("long", 20))},
			{"Auth/UserAdd", `{"name":"none","password":"` + password("none") + `","options":{"no_password":true}}`},
			{"Auth/UserChangePassword", credentials("new")},
			{"Auth/UserChangePassword", credentials("none")},
		} {
			who.call(t, c[0], c[1])
			who.post(t, methods()[c[0]].routes[0], c[1])
		}
		for part := range strings.SplitSeq(who.token, ".") {
			if len(part) >= 16 { // not the index of a simple token
				secrets = append(secrets, part)
			}
		}
	}
	return secrets
}

// logSlowRequests repeats the requests that carry a password until the rate-limited log has a line about each.
func (f *fixture) logSlowRequests(t *testing.T) {
	harness.Eventually(t, waitTimeout, "slow requests are logged", func() (err error) {
		for _, name := range []string{"Auth/Authenticate", "Auth/UserAdd", "Auth/UserChangePassword"} {
			if !f.Log().Contains(name) {
				f.root.call(t, name, credentials("new"))
				err = fmt.Errorf("no line about %s", name)
			}
		}
		return err
	})
}

// checkAbsent looks for the secrets as they are and in base64.
func checkAbsent(t *testing.T, name, text string, secrets ...string) {
	t.Helper()
	for _, secret := range secrets {
		for _, form := range []string{secret, base64.StdEncoding.EncodeToString([]byte(secret[:len(secret)/3*3]))} {
			if i := strings.Index(text, form); i >= 0 {
				t.Errorf("%s contains %q: %q", name, secret, text[max(0, i-200):i+len(form)])
			}
		}
	}
}
