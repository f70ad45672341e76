//go:build slow

package auth

import (
	"encoding/base64"
	"fmt"
	"slices"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/harness"
)

// quickFlags make logins cheap, shorten etcd's first election and allow leases of one second.
var quickFlags = []string{"--bcrypt-cost=4", "--heartbeat-interval=10", "--election-timeout=100"}

// unknownToken is a well-formed simple token that no server has issued.
const unknownToken = "NeverIssuedToken.1"

// fixture is a server with the keys /a/k and /b/k and four users. The reader may read the prefix /a/, the writer may
// read and write it, and the stranger has no permission. Every user has a role with the same name.
type fixture struct {
	*harness.Server
	anonymous, invalid, stranger, reader, writer, root caller
}

// start returns a fixture on troupe with auth enabled.
func start(t *testing.T, args ...string) *fixture {
	t.Helper()
	return prepare(t, harness.Options{Args: args}).enable(t)
}

// prepare returns a fixture with auth still disabled.
func prepare(t *testing.T, o harness.Options) *fixture {
	t.Helper()
	o.Args = slices.Concat(quickFlags, o.Args)
	return populate(t, harness.Start(t, o))
}

func populate(t *testing.T, s *harness.Server) *fixture {
	t.Helper()
	f := &fixture{Server: s}
	f.connect(t)
	f.root = f.anonymous
	f.addUser(t, "root")
	f.addUser(t, "stranger")
	f.addUser(t, "reader", prefix("READ", "/a"))
	f.addUser(t, "writer", prefix("READWRITE", "/a"))
	f.root.do(t, "KV/Put", `{"key":'/a/k'}`)
	f.root.do(t, "KV/Put", `{"key":'/b/k'}`)
	return f
}

func (f *fixture) connect(t *testing.T) {
	t.Helper()
	f.anonymous = caller{server: f.Server, conn: f.Conn(t), name: "anonymous"}
	f.invalid = f.anonymous.withToken("invalid token", unknownToken)
}

func (f *fixture) enable(t *testing.T) *fixture {
	t.Helper()
	f.anonymous.do(t, "Auth/AuthEnable", `{}`)
	f.loginAll(t)
	return f
}

func (f *fixture) loginAll(t *testing.T) {
	t.Helper()
	f.stranger, f.reader = f.login(t, "stranger"), f.login(t, "reader")
	f.writer, f.root = f.login(t, "writer"), f.login(t, "root")
}

// callers are in the order of the access levels.
func (f *fixture) callers() []caller {
	return []caller{f.anonymous, f.invalid, f.stranger, f.reader, f.writer, f.root}
}

func password(user string) string { return "passphrase-of-" + user }

func credentials(user string) string {
	return fmt.Sprintf(`{"name":%q,"password":%q}`, user, password(user))
}

// basic returns the Authorization header that a browser sends.
func basic(user, password string) string {
	return "Basic " + base64.StdEncoding.EncodeToString([]byte(user+":"+password))
}

// prefix returns a permission on the keys below dir.
func prefix(kind, dir string) string {
	return fmt.Sprintf(`{"permType":%q,"key":'%s/',"range_end":'%s0'}`, kind, dir, dir)
}

func (f *fixture) addUser(t *testing.T, name string, permissions ...string) {
	t.Helper()
	f.root.do(t, "Auth/UserAdd", credentials(name))
	f.root.do(t, "Auth/RoleAdd", fmt.Sprintf(`{"name":%q}`, name))
	f.root.do(t, "Auth/UserGrantRole", fmt.Sprintf(`{"user":%q,"role":%q}`, name, name))
	for _, permission := range permissions {
		f.root.do(t, "Auth/RoleGrantPermission", fmt.Sprintf(`{"name":%q,"perm":%s}`, name, permission))
	}
}

func (f *fixture) login(t *testing.T, name string) caller {
	t.Helper()
	response := f.anonymous.do(t, "Auth/Authenticate", credentials(name))
	return f.anonymous.withToken(name, response.(*pb.AuthenticateResponse).Token)
}

func (f *fixture) newUser(t *testing.T, name string, permissions ...string) caller {
	t.Helper()
	f.addUser(t, name, permissions...)
	return f.login(t, name)
}

func (f *fixture) authRevision(t *testing.T) uint64 {
	t.Helper()
	return f.anonymous.do(t, "Auth/AuthStatus", `{}`).(*pb.AuthStatusResponse).AuthRevision
}

// awaitKeys waits until there are want keys below dir.
func (f *fixture) awaitKeys(t *testing.T, dir string, want int64) {
	t.Helper()
	harness.Eventually(t, waitTimeout, "keys below "+dir, func() error {
		response := f.root.do(t, "KV/Range", fmt.Sprintf(`{"key":'%s/',"range_end":'%s0'}`, dir, dir))
		if got := response.(*pb.RangeResponse).Count; got != want {
			return fmt.Errorf("got %d, want %d", got, want)
		}
		return nil
	})
}
