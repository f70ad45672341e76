//go:build compat

package troupectl

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"troupe/integration/harness"
	"troupe/integration/tools/manual"
)

// localCluster is a directory of init --local, whose one member m1 runs with authentication.
type localCluster struct {
	dir, url string
	// port is the first of four: those of m1, and two for another member.
	port   int
	daemon tool
	member *process
}

func startFromInit(t *testing.T, program string) *localCluster {
	harness.TroupeOnly(t, "etcd lacks keys of the configuration")
	daemon, err := harness.BinaryPath(harness.Troupe)
	must(t, err)
	c := &localCluster{dir: t.TempDir(), port: harness.FreePorts(t, 4), daemon: tool{path: daemon}}
	c.url = fmt.Sprint("https://127.0.0.1:", c.port)
	tool{path: program}.ok(t, "init", "--local", "--dir", c.dir, fmt.Sprint("m1=127.0.0.1:", c.port))
	c.member = c.start(t, "m1")
	c.as(t, "root").ok(t, "user", "add", "root:secret")
	c.as(t, "root").ok(t, "auth", "enable")
	return c
}

func (c *localCluster) start(t *testing.T, member string) *process {
	return c.daemon.start(t, "--config-file", filepath.Join(c.dir, "members", member, "troupe.yaml"))
}

func (c *localCluster) cert(t *testing.T, args ...string) string {
	return troupectl(t, c.url).ok(t, append([]string{"cert", "--dir", c.dir}, args...)...)
}

func (c *localCluster) folder(client string) string { return filepath.Join(c.dir, "clients", client) }

func (c *localCluster) as(t *testing.T, client string) tool {
	folder := c.folder(client)
	return troupectl(t, c.url).with("ETCDCTL_CACERT="+folder+"/ca.crt", "ETCDCTL_CERT="+folder+"/client.crt",
		"ETCDCTL_KEY="+folder+"/client.key")
}

// withTLS adds a client's files to the arguments of curl or grpc-proxy.
func (c *localCluster) withTLS(client string, args ...string) []string {
	folder := c.folder(client)
	return append(args, "--cacert", folder+"/ca.crt", "--cert", folder+"/client.crt", "--key", folder+"/client.key")
}

func (c *localCluster) logInByJSON(t *testing.T, client string) harness.Output {
	return tool{path: "curl"}.run(t, c.withTLS(client, "-sS", c.url+"/v3/auth/authenticate",
		"-d", `{"name": "root", "password": "secret"}`)...)
}

// checkRevocation requires that a JSON client is served until it is revoked.
func (c *localCluster) checkRevocation(t *testing.T) {
	c.cert(t, "client", "web", "--no-user")
	must(t, os.CopyFS(c.folder("leaked"), os.DirFS(c.folder("web"))))
	c.cert(t, "renew", "web")
	matches(t, c.logInByJSON(t, "web").Stdout, `"token"`)
	matches(t, c.logInByJSON(t, "leaked").Stdout, `"token"`)
	c.as(t, "web").fails(t, "permission denied", "get", "a")
	c.cert(t, "revoke", "web")
	harness.Eventually(t, waitTimeout, "the refusal", func() error {
		if out := c.logInByJSON(t, "leaked"); out.Code == 0 {
			return errors.New(out.Stdout)
		}
		return nil
	})
	c.as(t, "root").ok(t, "put", "a", "1")
}

func TestCert_DoctorChecksThatMembersHaveTheLists(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	c := startFromInit(t, harness.TroupeCtlPath(t))
	folder, other := filepath.Join(c.dir, "members", "m1"), t.TempDir()
	must(t, os.CopyFS(other, os.DirFS(folder)))
	c.cert(t, "client", "web")
	matches(t, c.cert(t, "revoke", "web"), `doctor\s+--crl-dir\s+`+regexp.QuoteMeta(folder))
	const finding = "is not reported as the"
	doctor := func(dir string) string { return c.as(t, "root").run(t, "doctor", "-wjson", "--crl-dir", dir).Stdout }
	harness.Eventually(t, waitTimeout, "the member has the lists", func() error {
		if out := doctor(folder); !strings.Contains(out, `"checks"`) || strings.Contains(out, finding) {
			return errors.New(out)
		}
		return nil
	})
	matches(t, doctor(other), finding+" --client-crl-file of m1")
}

func TestInit_FilesServeAProxyAndAnEtcdMember(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	etcd := tool{path: harness.Peer(t, "etcd")}
	c := startFromInit(t, harness.TroupeCtlPath(t))
	c.cert(t, "client", "gateway", "--no-user")
	proxy := harness.FreeAddress(t)
	etcd.start(t, c.withTLS("gateway", "grpc-proxy", "start", "--listen-addr", proxy, "--endpoints", c.url,
		"--data-dir", t.TempDir())...)
	troupectl(t, proxy).ok(t, "put", "kept", "1", "--user=root:secret")
	troupectl(t, proxy).fails(t, "permission denied", "put", "kept", "2")

	must(t, c.member.Process.Signal(os.Interrupt))
	c.member.exitCode()
	page, err := os.ReadFile("../../../docs/migrating.md")
	must(t, err)
	_, flags, _ := strings.Cut(manual.Section(string(page), "With the files of init"), "```text")
	flags, _, _ = strings.Cut(flags, "```")
	paths := strings.NewReplacer("/etc/troupe/client.", c.folder("gateway")+"/client.", "/etc/troupe", c.dir+"/members/m1")
	peer := fmt.Sprint("https://127.0.0.1:", c.port+1)
	etcd.start(t, append(strings.Fields(paths.Replace(flags)), "--name=m1", "--data-dir", c.dir+"/data/m1",
		"--listen-client-urls", c.url, "--advertise-client-urls", c.url, "--listen-peer-urls", peer,
		"--initial-advertise-peer-urls", peer, "--initial-cluster", "m1="+peer)...)
	equal(t, c.as(t, "root").ok(t, "get", "kept"), "kept\n1\n")
	c.checkRevocation(t)
}

func TestCert_GoesOnWithAClusterFromTheLastRelease(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	old := harness.LastReleaseCtlPath(t)
	c := startFromInit(t, old)
	equal(t, c.cert(t, "list"), tool{path: old}.ok(t, "cert", "list", "--dir", c.dir))
	matches(t, c.cert(t, "renew"), "root .* 365 days left")
	c.cert(t, "client", "app")
	c.as(t, "root").ok(t, "user", "add", "app", "--no-password")
	c.as(t, "root").ok(t, "user", "grant-role", "app", "root")
	c.as(t, "app").ok(t, "put", "kept", "1")
	c.checkRevocation(t)

	var printed struct{ Steps []struct{ Commands []string } }
	must(t, json.Unmarshal([]byte(c.cert(t, "member", fmt.Sprint("m2=127.0.0.1:", c.port+2), "-wjson")), &printed))
	c.as(t, "root").ok(t, "member", "add", "m2", "--learner", fmt.Sprint("--peer-urls=https://127.0.0.1:", c.port+3))
	c.start(t, "m2").err.await(t, harness.ReadyMessage)

	// After the last step, the founder starts with its data, and not without.
	tool{path: "sh"}.ok(t, "-c", printed.Steps[len(printed.Steps)-1].Commands[0])
	must(t, c.member.Process.Kill())
	c.member.exitCode()
	data := filepath.Join(c.dir, "data", "m1")
	must(t, os.Rename(data, data+".unmounted"))
	empty := c.start(t, "m1")
	empty.err.await(t, "has already been bootstrapped") // as m2 knows, which its list now names
	equal(t, empty.exitCode(), 1)
	must(t, os.RemoveAll(data))
	must(t, os.Rename(data+".unmounted", data))
	c.start(t, "m1")
	equal(t, c.as(t, "app").ok(t, "get", "kept"), "kept\n1\n")
}
