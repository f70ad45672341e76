//go:build compat

package console

import (
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
	"troupe/integration/testpki"
)

func TestBrowser_Etcd(t *testing.T) {
	harness.Slow(t)
	m := clustertest.Start(t, clustertest.Options{Kinds: clustertest.Of(1, harness.Etcd)}).Members[0]
	first := startBrowser(t)
	r := tour{first.newTab(), startUI(t, "--write", "--endpoints="+m.URL), store{m.Client(t), t}}
	r.all()
	r.follow("Members")
	r.shows("main", "leader", "etcd has no debug pages")
	r.follow("Doctor")
	r.submit("Run the checks", "quorum\tpassed")
	r.follow("Keys")
	awaitWatches(t, m, 1)
	r.close()
	awaitWatches(t, m, 0)
}

// secured is three members with mutual TLS and users. The last has its pages on a port of their own.
type secured struct {
	*clustertest.Cluster
	root store
	// asRoot has a password, and asApp a certificate that may read /config/.
	asRoot, asApp []string
}

func startSecured(t *testing.T) secured {
	ca := testpki.NewCA("ca")
	c := clustertest.New(t, clustertest.Options{CA: ca, Args: []string{"--bcrypt-cost=4"}})
	debug := "https://" + harness.FreeAddress(t)
	c.Members[2].SetArgs("--debug-listen-urls=" + debug)
	c.Start(t)
	c.EnableAuth(t)
	var urls []string
	for _, m := range c.Members {
		urls = append(urls, m.URL)
	}
	client, err := clientv3.New(clientv3.Config{
		Endpoints: urls, TLS: c.Members[0].TLS, Username: "root", Password: clustertest.RootPassword, Logger: zap.NewNop(),
	})
	must(t, err)
	t.Cleanup(func() { client.Close() })
	app, err := ca.Issue(testpki.Spec{CN: "app", Usage: x509.ExtKeyUsageClientAuth}).Write(t.TempDir(), ca)
	must(t, err)
	s := secured{Cluster: c, root: store{client, t}}
	s.asApp = append(app.ClientFlags(), "--endpoints="+strings.Join(urls, ","))
	s.asRoot = slices.Concat(s.asApp, []string{"--user=root:" + clustertest.RootPassword})
	for _, line := range []string{
		"role add app", "role grant-permission app read /config/ --prefix", "user add app --no-password",
		"user grant-role app app",
	} {
		args := slices.Concat(strings.Fields(line), s.asRoot, []string{"--dial-timeout=1m", "--command-timeout=1m"})
		if out := harness.Run(t, harness.Command{Program: harness.TroupeCtlPath(t), Args: args}); out.Code != 0 {
			t.Fatalf("%s: %+v", line, out)
		}
	}
	s.asRoot = append(s.asRoot, "--debug-endpoints="+debug)
	return s
}

func TestBrowser_Troupe(t *testing.T) {
	harness.Slow(t)
	harness.TroupeOnly(t, "debug pages")
	c := startSecured(t)
	r := tour{startBrowser(t), startUI(t, append(c.asRoot, "--write")...), c.root}
	r.checksLayout = true
	r.all()
	r.memberPages(c)
	r.restrictedUser(c)
}

func (r tour) openPagesOf(m *clustertest.Member) {
	r.focus(fmt.Sprintf("cluster-%x", m.ID))
	r.open(r.await("document.activeElement.href", "//localhost:"))
}

func (r tour) memberPages(c secured) {
	r.follow("Members")
	r.shows("main", "All members serve", "leader", "follower")
	r.checkLayout("members")
	r.openPagesOf(c.Members[0])
	r.await("document.getElementById('live').className", "live on") // the page's own script polls through the relay
	r.await("getComputedStyle(document.getElementById('members')).fontSize", "14px")
	r.checkLayout("relayed")
	for _, page := range []string{"Actors", "Clients", "Keyspace", "Cluster"} {
		r.follow(page)
		for _, m := range c.Members {
			r.follow(m.Name)
			r.await("document.title", page+" · "+m.Name)
		}
	}
}

func (r tour) restrictedUser(c secured) {
	app := startUI(r.t, append(c.asApp, "--write")...)
	r.open(app.link)
	r.shows("body", "checkout", "live")
	r.follow("All keys")
	r.shows("main", "may read here")
	r.checkLayout("denied")
	r.follow("/config/…", "checkout")
	r.shows("main", "Versions", "!Delete", "!Edit", "!Who can")
	r.follow("Each change")
	r.shows("body", "Revision ", "read-only", "!can write", "!revert")
	r.open(app.link + "change?do=delete&key=" + checkout)
	r.submit("Delete this key", "no permission to change")
	r.follow("Members")
	r.shows("main", "root role", "!Actors")
	r.checkLayout("members-limited")
}
