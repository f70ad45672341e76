//go:build compat

package console

import (
	"context"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

func TestBrowser_Outage(t *testing.T) {
	harness.Slow(t)
	harness.TroupeOnly(t, "debug pages")
	c := startSecured(t)
	c.root.put(checkout, checkoutWith(20, 800))
	r := tour{tab: startBrowser(t)}
	r.checksLayout = true
	putAt := func(m *clustertest.Member, key string) {
		clustertest.Retry(t, "put", func(ctx context.Context) error {
			_, err := m.API.Put(ctx, &pb.PutRequest{Key: []byte(key)})
			return err
		})
	}
	leader := c.Leader(t)
	others := c.Others(leader)
	// The first endpoint alone works at the start, so the console's watch dies with the leader.
	ports := []*forwarder{forward(t), forward(t)}
	flags := slices.DeleteFunc(slices.Clone(c.asRoot), func(f string) bool { return strings.HasPrefix(f, "--endpoints") })
	endpoints := leader.URL + ",https://" + ports[0].address + ",https://" + ports[1].address
	u := startUI(t, append(flags, "--write", "--endpoints="+endpoints)...)
	r.open(u.link + "members")
	r.follow("Keys", "config/")
	r.shows("#live", "live")
	for i, port := range ports {
		port.moveTo(others[i].Server)
	}
	leader.Kill(t)
	putAt(others[0], "/config/after-failover")
	r.shows("body", "after-failover", "!stale")
	r.follow("Members")
	r.shows("main", "2 of 3", "no answer", "leader")
	r.follow("Doctor")
	r.submit("Run the checks", leader.Name+": is down", "member remove", "!hash\tpassed")
	r.checkLayout("doctor")

	r.follow("Keys", "config/")
	others[0].Kill(t)
	r.shows("#stale", "No endpoint has a quorum", "is stale")
	r.checkLayout("stale")
	r.follow("checkout")
	r.shows("main", others[1].Name+" alone", `"pool": 20`)
	u.get("find?q=pool").is(http.StatusOK, "may be stale", checkout)
	u.get("leases").is(http.StatusServiceUnavailable, "needs a quorum")
	r.open(startUI(t, append(c.asRoot, "--dial-timeout=2s", "--command-timeout=5s")...).link)
	r.shows("main", "No quorum", "1 of 3")
	r.checkLayout("no-quorum")
	r.follow("Keys")
	r.shows("main", "may be stale", "!no permission") // the member checks root's password itself
	r.follow("config/")
	r.shows("#rows", "checkout")
	r.follow("Members")
	r.openPagesOf(others[1])
	r.shows("#member", others[1].Name)

	r.open(u.link + "keys?prefix=/config/")
	r.shows("main", "may be stale")
	r.checkLayout("alone")
	leader.Start(t)
	putAt(leader, "/config/after-outage")
	r.shows("body", "after-outage", "!stale")
	r.follow("after-outage", "Delete", "Delete this key")
	must(t, u.process.Process.Signal(os.Interrupt))
	r.shows("#stale", "connection to troupectl is lost")
}
