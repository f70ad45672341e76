//go:build slow

package upgrade

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

const (
	fixtureArchive  = "testdata/c285bf6.zip"
	fixtureContents = "testdata/c285bf6.txt"
	leaseTTL        = 3600
)

func TestSingleMember_OpensAndGrowsIntoACluster(t *testing.T) {
	t.Parallel()
	c := clustertest.New(t, clustertest.Options{Kinds: clustertest.Of(1, harness.Troupe)})
	first := c.Members[0]
	unpack(t, fixtureArchive, first.Dir)
	c.Start(t)
	requireFixtureContents(t, first)

	// The directory records the peer port of the run that wrote it.
	update := &pb.MemberUpdateRequest{ID: first.ID, PeerURLs: []string{first.PeerURL}}
	_, err := first.API.MemberUpdate(harness.Context(t, clustertest.Timeout), update)
	must(t, err)
	c.Promote(t, c.AddLearner(t, harness.Troupe))
	c.Add(t, harness.Troupe)
	c.Converge(t)
	for _, m := range c.Members {
		c.MoveLeader(t, m) // only the leader answers from its own lease table
		requireFixtureContents(t, m)
	}

	load := c.StartWorkload(t, 1)
	first.Kill(t)
	load.Progress(t, 5)
	first.Start(t)
	load.Check(t)
}

func requireFixtureContents(t *testing.T, m *clustertest.Member) {
	t.Helper()
	want, err := os.ReadFile(fixtureContents)
	must(t, err)
	if got := contents(t, m); got != string(want) {
		t.Fatalf("%s differs from %s; it holds:\n%s", m, fixtureContents, got)
	}
}

// contents lists a member's cluster ID, keys, leases, and the hash of every revision since the compaction.
func contents(t *testing.T, m *clustertest.Member) string {
	var out strings.Builder
	clustertest.Retry(t, "read the contents of "+m.String(), func(ctx context.Context) error {
		out.Reset()
		all, err := m.API.Range(ctx, &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}})
		if err != nil {
			return err
		}
		fmt.Fprintf(&out, "cluster %x revision %d\n", all.Header.ClusterId, all.Header.Revision)
		for _, kv := range all.Kvs {
			fmt.Fprintf(&out, "%q = %q created %d modified %d version %d lease %d\n",
				kv.Key, kv.Value, kv.CreateRevision, kv.ModRevision, kv.Version, kv.Lease)
		}
		list, err := m.API.LeaseLeases(ctx, &pb.LeaseLeasesRequest{})
		if err != nil {
			return err
		}
		slices.SortFunc(list.Leases, func(a, b *pb.LeaseStatus) int { return cmp.Compare(a.ID, b.ID) })
		for _, lease := range list.Leases {
			r, err := m.API.LeaseTimeToLive(ctx, &pb.LeaseTimeToLiveRequest{ID: lease.ID, Keys: true})
			if err != nil {
				return err
			}
			slices.SortFunc(r.Keys, bytes.Compare)
			fmt.Fprintf(&out, "lease %d TTL %d keys %q\n", r.ID, r.GrantedTTL, r.Keys)
		}
		return listHashes(ctx, m, &out)
	})
	return out.String()
}

// listHashes differs from Member.Hashes in that it works with authentication.
func listHashes(ctx context.Context, m *clustertest.Member, out *strings.Builder) error {
	now, err := m.API.HashKV(ctx, &pb.HashKVRequest{})
	if err != nil {
		return err
	}
	for revision := max(now.CompactRevision+1, 1); revision <= now.HashRevision; revision++ {
		r, err := m.API.HashKV(ctx, &pb.HashKVRequest{Revision: revision})
		if err != nil {
			return err
		}
		fmt.Fprintf(out, "%+v\n", harness.Hash{Revision: r.HashRevision, Compacted: r.CompactRevision, Hash: r.Hash})
	}
	return nil
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
