//go:build compat

package console

import (
	"context"
	"crypto/x509"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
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
	r.looks = true
	r.all()
	r.memberPages(c)
	r.restrictedUser(c)
	r.outage(c)
}

func (r tour) openPagesOf(m *clustertest.Member) {
	r.focus(fmt.Sprintf("cluster-%x", m.ID))
	r.open(r.await("document.activeElement.href", "//localhost:"))
}

func (r tour) memberPages(c secured) {
	r.follow("Members")
	r.shows("main", "All members serve", "leader", "follower")
	r.look("members")
	r.openPagesOf(c.Members[0])
	r.await("document.getElementById('live').className", "live on") // the page's own script polls through the relay
	r.look("relayed")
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
	r.shows("main", "no permission")
	r.look("denied")
	r.follow("/config/…", "checkout", "Delete")
	r.submit("Delete this key", "no permission to change")
	r.follow("Members")
	r.openPagesOf(c.Members[0])
	r.shows("main", "root role")
	r.look("relay-denied")
}

func (r tour) outage(c secured) {
	t := r.t
	putAt := func(m *clustertest.Member, key string) {
		clustertest.Retry(t, "put", func(ctx context.Context) error {
			_, err := m.API.Put(ctx, &pb.PutRequest{Key: []byte(key)})
			return err
		})
	}
	// This console is given only the leader, so its watch dies too.
	leader := c.Leader(t)
	others := c.Others(leader)
	flags := slices.DeleteFunc(slices.Clone(c.asRoot), func(f string) bool { return strings.HasPrefix(f, "--endpoints") })
	u := startUI(t, append(flags, "--write", "--endpoints="+leader.URL)...)
	r.open(u.link + "members")
	r.follow("Keys", "config/")
	r.shows("#live", "live")
	leader.Kill(t)
	putAt(others[0], "/config/after-failover")
	r.shows("body", "after-failover", "!stale")
	r.follow("Members")
	r.shows("main", "2 of 3", "no answer", "leader")
	r.follow("Doctor")
	r.submit("Run the checks", leader.Name+": is down", "member remove", "!hash\tpassed")
	r.look("doctor")

	r.follow("Keys", "config/")
	others[0].Kill(t)
	r.shows("#stale", "No member has a quorum", "is stale")
	r.look("stale")
	r.follow("checkout")
	r.shows("main", others[1].Name+" alone", `"pool": 20`)
	u.get("leases").is(http.StatusServiceUnavailable, "needs a quorum")
	r.open(startUI(t, append(c.asRoot, "--dial-timeout=2s", "--command-timeout=5s")...).link)
	r.shows("main", "No quorum", "1 of 3")
	r.look("no-quorum")
	r.openPagesOf(others[1])
	r.shows("#member", others[1].Name)

	r.open(u.link + "keys?prefix=/config/")
	r.shows("main", "may be stale")
	r.look("alone")
	leader.Start(t)
	putAt(leader, "/config/after-outage")
	r.shows("body", "after-outage", "!stale")
	r.follow("after-outage", "Delete", "Delete this key")
	must(t, u.process.Process.Signal(os.Interrupt))
	r.shows("#stale", "connection to troupectl is lost")
}
