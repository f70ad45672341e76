//go:build slow

package doctor

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
	"troupe/integration/testpki"
)

func TestHangingDisk(t *testing.T) {
	harness.Slow(t)
	c := newCluster(t, clustertest.Options{SlowDisks: true, Args: []string{"--election-timeout=1000"}})
	c.Start(t)
	c.EnableAuth(t)
	leader := c.Leader(t)
	hung := c.Others(leader)[0]
	o := operator{t: t, at: hung, flags: []string{"--user=root:" + clustertest.RootPassword}}
	hung.SetSyncDelay(time.Hour)
	defer hung.SetSyncDelay(0)
	clustertest.Retry(t, "a put", func(ctx context.Context) error {
		_, err := leader.API.Put(ctx, &pb.PutRequest{Key: []byte("key")})
		return err
	})
	brief := []string{"--dial-timeout=2s", "--command-timeout=2s"}
	for _, line := range []string{"get key", "status"} {
		harness.Eventually(t, clustertest.Timeout, line+" names the disk", func() error {
			words := strings.Fields(line)
			out := o.run(words[0], append(words[1:], brief...)...)
			if text := out.Stdout + out.Stderr; !strings.Contains(text, " stalled") || strings.Contains(text, "no quorum") {
				return fmt.Errorf("%+v", out)
			}
			return nil
		})
	}
	_, r := o.finds("disk "+hung.Name+": its disk hangs", append(brief, "--max-fsync=5s")...)
	if text := fmt.Sprint(r.Findings); strings.Contains(text, "no quorum") || strings.Contains(text, "link") {
		t.Errorf("doctor blames the quorum or the network: %s", text)
	}
}

// A frozen member answers nothing, so each further request to it would cost a whole --command-timeout.
func TestFrozenMemberCostsNoCommandTimeout(t *testing.T) {
	harness.Slow(t)
	c := newCluster(t, clustertest.Options{CA: testpki.NewCA("doctor")})
	c.Start(t)
	leader := c.Leader(t)
	frozen := c.Others(leader)[0]
	frozen.Freeze(t)
	defer frozen.Thaw()
	operator{t: t, at: leader}.finds("members "+frozen.Name, "--dial-timeout=2s", "--command-timeout=1h")
}
