//go:build slow

package troupectl

import (
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"
	"testing"

	"troupe/integration/harness"
)

// longTTL is so long that neither a renewal nor an expiry explains what a test sees.
const longTTL = "--ttl=3600"

// awaitContenders waits until the lock or election l has n keys.
func awaitContenders(t *testing.T, c tool, n int) {
	t.Helper()
	harness.Eventually(t, waitTimeout, "the contenders", func() error {
		if out := c.run(t, "get", "l/", "--prefix", "--count-only"); out.Stdout != fmt.Sprintln(n) {
			return fmt.Errorf("want %d, got %+v", n, out)
		}
		return nil
	})
}

func (c tool) typedInto(t *testing.T, args ...string) (*process, io.WriteCloser) {
	p := c.command(t, args...)
	input, err := p.StdinPipe()
	must(t, err)
	must(t, p.Start())
	return p, input
}

func TestElect_SkipsWaitersThatHaveLeft(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	c := troupectl(t, single(t, harness.Troupe).URL)
	observer := c.start(t, "elect", "--listen", "l")
	candidates := map[string]*process{}
	for i, name := range []string{"first", "revoked", "interrupted", "last"} {
		candidates[name] = c.start(t, "elect", "l", name, longTTL)
		awaitContenders(t, c, i+1)
	}
	observer.out.await(t, "first")
	candidates["first"].out.await(t, "first")
	lease := regexp.MustCompile(`l/(\w+)\nrevoked`).FindStringSubmatch(c.ok(t, "get", "l/", "--prefix"))[1]
	c.ok(t, "lease", "revoke", lease)
	must(t, candidates["interrupted"].Process.Signal(os.Interrupt))
	for _, name := range []string{"revoked", "interrupted"} {
		equal(t, candidates[name].exitCode(), 1)
		equal(t, candidates[name].out.String(), "")
	}
	equal(t, candidates["last"].out.String(), "")
	must(t, candidates["first"].Process.Signal(os.Interrupt))
	equal(t, candidates["first"].exitCode(), 0)
	candidates["last"].out.await(t, "last")
	observer.out.await(t, "last\n")
	matches(t, observer.out.String(), `^l/\w+\nfirst\nl/\w+\nlast\n$`)
}

func TestLease_KeepAliveOutlastsARestartAndEndsWithTheLease(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	s := single(t, harness.Troupe)
	enableAuth(t, s)
	c := troupectl(t, s.URL).with("ETCDCTL_USER=root:secret")
	lease := strings.Fields(c.ok(t, "lease", "grant", "15"))[1]
	renewal := "lease " + lease + " keepalived with TTL(15)\n"
	p := c.start(t, "lease", "keep-alive", lease)
	p.out.await(t, renewal)
	s.Kill(t)
	before := p.out.String()
	s.Start(t)
	p.out.await(t, before+renewal)
	c.stdin = fmt.Sprintf("lease(\"a\") = %q\n\n\nput a 1 --lease %[1]s\n\n", lease)
	equal(t, c.ok(t, "txn")+c.ok(t, "txn"), "FAILURE\n\nOK\nSUCCESS\n")
	c.ok(t, "lease", "revoke", lease)
	equal(t, p.exitCode(), 0)
	must(t, p.out.has("expired or revoked"))
}

func TestWatch_Interactive(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	c := troupectl(t, single(t, harness.Troupe).URL)
	c.fails(t, "watch KEY", "watch", "-i")
	c.ok(t, "put", "a b", "1")
	p, input := c.typedInto(t, "watch", "-i")
	fmt.Fprint(input, "wach a\n\nwatch 'a b' --rev 1\nprogress\n")
	p.err.await(t, `Ignoring "wach a"`)
	p.out.await(t, "PUT\na b\n1\nprogress notify: 2\n")
	fmt.Fprint(input, "watch c --prefix --rev 1 -- /bin/echo ran")
	must(t, input.Close())
	c.ok(t, "put", "c1", "2")
	p.out.await(t, "PUT\nc1\n2\nran\n")
	must(t, p.Process.Signal(os.Interrupt))
	equal(t, p.exitCode(), 0)
}

// etcdctl accepts these, or panics. Nothing listens, so each is refused before it is sent.
func TestAmbiguousInputIsRefused(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	c := troupectl(t, harness.FreeAddress(t))
	for _, row := range []struct {
		line, input, want string
		exit              int
	}{
		{"txn", "\nput a two words\n\n\n", "line 2: put takes", 128},
		{"txn", "\nput a \"open\n\n\n", "quote is not closed", 3},
		{"txn", "mod(\"a\") >= \"1\"\n\n\n\n", "!=, < or >", 3},
		{"txn", "mod(\"a\") = \"1\" && mod(\"b\") = \"1\"\n\n\n\n", "write a comparison", 3},
		{"user add ann:", "", "--no-password", 128},
		{"user passwd ann --interactive=false", "", "password is empty", 128},
		{"user add ann", "secret1\nsecret2\n", "differ", 128},
		{"role grant-permission app read a b c", "", "usage:", 128},
		{"lease grant 60 -w protobuf", "", "fields", 4},
		{"auth enabel", "", "one of enable", 1},
	} {
		c.stdin = row.input
		if out := c.run(t, strings.Fields(row.line)...); out.Code != row.exit || !strings.Contains(out.Stderr, row.want) {
			t.Errorf("%+v: %+v", row, out)
		}
	}
}
