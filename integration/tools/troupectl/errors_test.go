//go:build slow

package troupectl

import (
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
	"troupe/integration/testpki"
)

func TestBadInput(t *testing.T) {
	t.Parallel()
	address := harness.FreeAddress(t)
	c := troupectl(t, address)
	for line, want := range map[string]string{
		"gte": "Did you mean", "get": "usage:", "watch": "usage:", "watch -- echo": "usage:", "member lst": "one of list",
		"del a b --prefix": "only one of", "put a": "standard input is empty", "put a -1": "go after --",
		"put a b --lease x": "hexadecimal", "put a b --ignore-value": "no VALUE", "get a --order up": "ASCEND",
		"get a --sort-by age": "MODIFY", "get a --consistency x": "serializable", "get a --limit -1": "negative",
		"watch a --rev -1": "negative", "get a -w yaml": "json", "get a --command-timeout 0": "positive",
		"member add a": "--peer-urls", "keyspace --depth 0": "1 to 16",
		"get a --endpoints=": "empty", "get a --endpoints 127.0.0.1": "HOST:PORT", "get a --cert x": "together",
		"get a --cacert doc.go": "no PEM", "get a --cacert missing": "no such file", "get a --password secret": "--user",
		"get a -user=root:secret": "--help", "get a ---user=root:secret": "--help", "get a --usr=root:secret": "--usr",
		"status --user root secret": "usage:", "get a --user root:secret --auth-jwt-token secret": "not both",
		"compact": "how much history", "compaction x": "current", "alarm": "one of list", "move-leader": "usage:",
		"--user root:secret migrate x": "etcdutl migrate", "status -w fields": "json", "watch -i a": "standard input",
		"check perf": "docs/installing.md", "snapshot status x": "no such file",
		"defrag --data-dir x": "etcdutl defrag", "member update a --peer-urls 127.0.0.1:1": "put http://",
		"snapshot restore x --initial-advertise-peer-urls 127.0.0.1:1": "needs http://",

		"get a --endpoints http://root:secret@" + address:      "use --user",
		"get a --endpoints https://" + address + "," + address: "same scheme",
	} {
		c.fails(t, want, strings.Fields(line)...)
	}
	c.with("ETCDCTL_DIAL_TIMEOUT=soon").fails(t, "ETCDCTL_DIAL_TIMEOUT", "status")
	for _, line := range []string{"get a", "watch a", "put a b --user root:secret", "status", "keyspace", "clients"} {
		c.diagnoses(t, address+": nobody is listening", strings.Fields(line)...)
	}
	p := c.start(t, "get", "a", "--user=root")
	equal(t, p.exitCode(), 1)
	must(t, p.err.has("ETCDCTL_PASSWORD"))
	c.stdin = strings.Repeat("x", 3<<20)
	c.fails(t, "--max-request-bytes", "put", "a")
}

func TestTLS(t *testing.T) { checkTLS(t, harness.Troupe) }

func checkTLS(t *testing.T, kind harness.Kind) {
	t.Parallel()
	s := harness.Start(t, harness.Options{Kind: kind, CA: testpki.NewCA("ca")})
	c, files := troupectl(t, s.Endpoint()), s.ClientCerts
	ca, identity := "ETCDCTL_CACERT="+files.CA, []string{"ETCDCTL_CERT=" + files.Cert, "ETCDCTL_KEY=" + files.Key}
	equal(t, c.ok(t, append(files.ClientFlags(), "put", "a", "1")...), "OK\n")
	equal(t, c.with(identity...).ok(t, "get", "a", "--insecure-skip-tls-verify"), "a\n1\n")
	trusted := c.with(ca).with(identity...)
	matches(t, trusted.ok(t, "status", "--cluster"), `leader +https://`)
	if kind == harness.Troupe {
		matches(t, trusted.ok(t, "keyspace", "-wjson"), `"keys":1`)
	} else {
		trusted.fails(t, "the member is etcd", "keyspace")
	}
	c.diagnoses(t, "use https://", "get", "a")
	c.with(identity...).fails(t, "with --cacert", "status")
	c.with(ca).fails(t, "--cert and --key", "status")
	trusted.fails(t, "TLS", "status", "--endpoints", single(t, kind).Endpoint())
}

func enableAuth(t *testing.T, s *harness.Server) {
	c, ctx := s.Client(t), harness.Context(t, waitTimeout)
	done := func(_ any, err error) { must(t, err) }
	done(c.UserAdd(ctx, "root", "secret"))
	done(c.UserGrantRole(ctx, "root", "root"))
	done(c.RoleAdd(ctx, "app"))
	done(c.RoleGrantPermission(ctx, "app", "a", "", clientv3.PermissionType(clientv3.PermReadWrite)))
	done(c.UserAdd(ctx, "app", "secret:2"))
	done(c.UserGrantRole(ctx, "app", "app"))
	done(c.AuthEnable(ctx))
}

func TestAuth(t *testing.T) { checkAuth(t, harness.Troupe) }

func TestAuth_ARevocationEndsTheWatch(t *testing.T) {
	harness.Slow(t)
	harness.TroupeOnly(t, "etcd does not cancel running watches")
	checkRevocation := checkAuth(t, harness.Troupe)
	checkRevocation()
}

// checkAuth returns its last step, which waits until a suspended watch has ended.
func checkAuth(t *testing.T, kind harness.Kind) (checkRevocation func()) {
	t.Parallel()
	s := single(t, kind)
	enableAuth(t, s)
	c := troupectl(t, s.URL)
	app, root := c.with("ETCDCTL_USER=app:secret:2"), c.with("ETCDCTL_USER=root", "ETCDCTL_PASSWORD=secret")
	app.ok(t, "put", "a", "1")
	matches(t, root.ok(t, "status"), "leader")
	root.fails(t, "permission denied", "get", "b", "--user=app:secret:2")
	c.fails(t, "log in with --user", "get", "a")
	c.fails(t, "check --user and the password", "get", "a", "--user=app:wrong-secret")
	c.fails(t, "get a new one", "watch", "a", "--auth-jwt-token=secret.1")
	app.fails(t, "permission denied", "watch", "b")
	equal(t, c.ok(t, "__complete", "get", "--user=root", ""), ":4\n")
	login, err := s.Client(t).Authenticate(harness.Context(t, waitTimeout), "root", "secret")
	must(t, err)
	equal(t, c.ok(t, "get", "a", "--auth-jwt-token", login.Token), "a\n1\n")

	watch := app.start(t, "watch", "a", "--rev=1")
	watch.out.await(t, "1\n")
	s.Kill(t)
	s.Start(t)
	app.ok(t, "put", "a", "2")
	watch.out.await(t, "PUT\na\n1\nPUT\na\n2\n")
	if kind == harness.Etcd {
		return nil // it has no debug pages, and does not cancel running watches
	}
	app.fails(t, "root role", "clients")
	matches(t, root.ok(t, "clients", "-wjson"), `"watch_streams"`)
	return func() {
		client, ctx := s.Client(t), harness.Context(t, waitTimeout)
		login, err = client.Authenticate(ctx, "root", "secret")
		must(t, err)
		_, err = client.RoleRevokePermission(clustertest.WithToken(ctx, login.Token), "app", "a", "")
		must(t, err)
		equal(t, watch.exitCode(), 1)
		matches(t, watch.err.String(), `--rev=4.*permission denied`)
	}
}
