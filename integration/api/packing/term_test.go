//go:build slow

package packing

import (
	"context"
	"errors"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

var ownerKey = []byte("owner")

// setOwner returns the term of its write.
func setOwner(t *testing.T, m *clustertest.Member, owner string) (term uint64) {
	clustertest.Retry(t, "a put", func(ctx context.Context) error {
		r, err := m.API.Put(ctx, &pb.PutRequest{Key: ownerKey, Value: []byte(owner)})
		term = r.GetHeader().GetRaftTerm()
		return err
	})
	return term
}

// localView makes calls that need no quorum. It reads the owner last, so that no term is newer than that.
func localView(t *testing.T, m *clustertest.Member) (terms map[string]uint64, owner string) {
	ctx := harness.Context(t, waitTimeout)
	terms = map[string]uint64{"Status": m.Status(t).Header.RaftTerm}
	members, err := m.API.MemberList(ctx, &pb.MemberListRequest{})
	must(t, err)
	terms["MemberList"] = members.Header.RaftTerm
	terms["Watch"] = chunks.open(t, m.Server, watchMethod, watchRequest(t, 0)).next().Header.RaftTerm
	read, err := m.API.Range(ctx, &pb.RangeRequest{Key: ownerKey, Serializable: true})
	must(t, err)
	terms["Range"] = read.Header.RaftTerm
	return terms, string(read.Kvs[0].Value)
}

// Patroni reads without a quorum, and trusts a member unless its term is older than one that it has seen. Here a former
// leader hears its successor, but cannot answer, and so does not catch up.
func TestHeader_NamesAnOldTermWithOldData(t *testing.T) {
	t.Parallel()
	for _, kind := range servers {
		t.Run(kind.String(), func(t *testing.T) {
			c := clustertest.Start(t, clustertest.Options{Kinds: clustertest.Of(3, kind), Partitions: true})
			stale := c.Leader(t)
			others := c.Others(stale)
			setOwner(t, stale, "old")
			c.ExemptFromLiveness(stale)
			for _, m := range others {
				c.Cut(stale, m)
			}
			newTerm := setOwner(t, clustertest.LeaderAmong(t, others...), "new")
			harness.Eventually(t, waitTimeout, "the former leader hears its successor", func() error {
				if leader := stale.Status(t).Leader; leader == 0 || leader == stale.ID {
					return errors.New("it follows nobody")
				}
				return nil
			})
			expectTerms(t, stale, "old", newTerm)
			c.Heal()
			c.Converge(t)
			expectTerms(t, stale, "new", newTerm)
		})
	}
}

// expectTerms wants headers from which a client can tell whether the member has the new owner.
func expectTerms(t *testing.T, m *clustertest.Member, wantOwner string, newTerm uint64) {
	terms, owner := localView(t, m)
	if owner != wantOwner {
		t.Fatalf("the owner is %q, want %q", owner, wantOwner)
	}
	for call, term := range terms {
		if (term >= newTerm) != (owner == "new") {
			t.Errorf("%s names term %d while the owner is %q, which changed in term %d", call, term, owner, newTerm)
		}
	}
}
