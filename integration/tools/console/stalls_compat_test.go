//go:build compat

package console

import (
	"context"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

func TestBrowser_AHangingDiskIsNoLostQuorum(t *testing.T) {
	harness.Slow(t)
	harness.TroupeOnly(t, "debug pages")
	t.Parallel()
	c := clustertest.Start(t, clustertest.Options{SlowDisks: true, Args: []string{"--election-timeout=1000"}})
	leader := c.Leader(t)
	hung := c.Others(leader)[0]
	b := startBrowser(t)
	u := startUI(t, "--endpoints="+leader.URL, "--command-timeout=5s")
	hung.SetSyncDelay(time.Hour)
	defer hung.SetSyncDelay(0)
	clustertest.Retry(t, "a put", func(ctx context.Context) error {
		_, err := leader.API.Put(ctx, &pb.PutRequest{Key: []byte("key")})
		return err
	})
	b.open(u.link + "members")
	b.shows("main", "Serving, with problems", "disk stalled", "!no quorum", "!cut off")
	b.follow("Doctor")
	b.submit("Run the checks", hung.Name+": its disk hangs", "!no quorum")
	b.open(hung.URL + "/debug/actors")
	b.shows("body", "disk stalled", hung.Name+" has a stalled disk", "!o quorum", "!from a quorum")
	for _, m := range []*clustertest.Member{hung, leader} {
		b.open(m.URL + "/debug/cluster")
		b.shows(".verdict", hung.Name+" has a stalled disk", "Quorum confirmed", "!No quorum")
	}
	b.open(startUI(t, "--endpoints="+hung.URL, "--dial-timeout=2s", "--command-timeout=2s").link + "keys")
	b.shows("main", "the disk of "+hung.Name+" is stalled", "!quorum")
}

func TestBrowser_AnIsolatedMemberIsCutOff(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	c := clustertest.Start(t, clustertest.Options{Partitions: true})
	leader := c.Leader(t)
	isolated := c.Others(leader)[0]
	b := startBrowser(t)
	b.open(startUI(t, "--endpoints="+leader.URL, "--command-timeout=5s").link + "members")
	c.Isolate(isolated)
	b.shows("main", "Serving, with problems", "cut off", "!no quorum", "!stalled")
	c.Isolate(leader)
	b.shows("main", "No quorum", "no quorum", "!cut off")
}
