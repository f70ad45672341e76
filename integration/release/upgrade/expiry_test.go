//go:build slow

package upgrade

import (
	"context"
	"errors"
	"path/filepath"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// A release that marks the expiry of a lease has KIND.zip for this kind.
const expiryKind = "expiry"

// writeExpiry stores an archive in which the key "revoked" and the key "expired" have ended as their names say.
func writeExpiry(t *testing.T, release string) {
	c := newContinuous(t, t.TempDir(), plainKind, releasedTroupectl())
	m, ctx := c.Members[0], harness.Context(t, clustertest.Timeout)
	c.start(t)
	c.awaitSpan(t, 0, 1)
	attach := func(key string, ttl int64) int64 {
		lease, err := m.API.LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: ttl})
		must(t, err)
		_, err = m.API.Put(ctx, &pb.PutRequest{Key: []byte(key), Lease: lease.ID})
		must(t, err)
		return lease.ID
	}
	_, err := m.API.LeaseRevoke(ctx, &pb.LeaseRevokeRequest{ID: attach("revoked", leaseTTL)})
	must(t, err)
	attach("expired", 2)
	clustertest.Retry(t, "the lease expires", func(ctx context.Context) error {
		r, err := m.API.Range(ctx, &pb.RangeRequest{Key: []byte("expired")})
		if r.GetCount() > 0 {
			return errors.New("its key exists")
		}
		return err
	})
	c.awaitSpan(t, revision(t, m), 1)
	c.store(t, filepath.Join(release, expiryKind+".zip"))
}

func TestExpiry_IsStillToldFromARevocation(t *testing.T) {
	harness.Slow(t)
	forEachFixture(t, []string{expiryKind}, func(t *testing.T, _, root, _ string) {
		c := newContinuous(t, root, plainKind, harness.TroupeCtlPath(t))
		for key, expired := range map[string]bool{"revoked": false, "expired": true} {
			log, err := c.backup(t, "log", key)
			must(t, err)
			if !strings.Contains(log, "DELETE") || strings.Contains(log, `"expired":true`) != expired {
				t.Errorf("the log of %q is %s", key, log)
			}
		}
	})
}
