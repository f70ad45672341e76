package storeactor

import (
	"fmt"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/storeactor/internal/storetest"
)

const (
	smallCredit = 20_000
	// The deletion of manyKeys exceeds smallCredit, and that of fewKeys does not count as large.
	manyKeys, fewKeys = 200, 3
)

func prefixDeletion(prefix string) *pb.InternalRaftRequest {
	deletion := &pb.DeleteRangeRequest{Key: []byte(prefix), RangeEnd: []byte(prefix + "~")}
	return &pb.InternalRaftRequest{DeleteRange: deletion}
}

func revocation(id int64) *pb.InternalRaftRequest {
	return &pb.InternalRaftRequest{LeaseRevoke: &pb.LeaseRevokeRequest{ID: id}}
}

// commitAll reports everything that the store has applied as committed.
func (s *stage) commitAll() {
	state := s.client.State()
	s.checkpoint(state.Applied, state.Revision)
	s.run()
}

// applies sends a request, and reports whether the store has executed it.
func (s *stage) applies(r *pb.InternalRaftRequest) bool {
	answered := 0
	s.apply(s.batch(&answered, r))
	s.run()
	return answered == 1
}

// stageAfter returns a store whose credit is used up by one uncommitted deletion. Before that deletion, the leases 1, 2
// and 3 held the keys under a, b and c. Only c has few keys.
func stageAfter(t *testing.T, deletion *pb.InternalRaftRequest) *stage {
	s := newStage(t, func(c *Config) { c.UnwrittenBytes = smallCredit })
	for lease, keys := range []int{manyKeys, manyKeys, fewKeys} {
		s.applies(grantOf(int64(lease + 1)))
		for i := range keys {
			put := storetest.PutOf(fmt.Sprintf("%c%d", 'a'+lease, i), 1)
			put.Put.Lease = int64(lease + 1)
			s.applies(put)
			s.commitAll()
		}
	}
	if !s.applies(deletion) || s.backend.writes[len(s.backend.writes)-1].Bytes < smallCredit {
		t.Fatal("the deletion has not used up the credit")
	}
	return s
}

func TestCredit_ALargeDeletionHoldsBackOnlyOtherLargeRequests(t *testing.T) {
	keptValue := &pb.RequestOp{Request: &pb.RequestOp_RequestPut{
		RequestPut: &pb.PutRequest{Key: []byte("b0"), IgnoreValue: true}}}
	txn := func(ops ...*pb.RequestOp) *pb.InternalRaftRequest {
		return &pb.InternalRaftRequest{Txn: &pb.TxnRequest{Failure: ops}}
	}
	for name, c := range map[string]struct {
		request *pb.InternalRaftRequest
		passes  bool
	}{
		"a put":                             {storetest.PutOf("x", 1), true},
		"a small deletion":                  {prefixDeletion("c"), true},
		"the same deletion again":           {prefixDeletion("a"), true},
		"the end of a small lease":          {revocation(3), true},
		"a large deletion":                  {prefixDeletion("b"), false},
		"a large deletion in a transaction": {txn(storetest.OpOfDelete("b", "c")), false},
		"the end of a large lease":          {revocation(2), false},
		"puts that keep their values":       {txn(keptValue, keptValue, keptValue, keptValue), false},
	} {
		for _, first := range []*pb.InternalRaftRequest{prefixDeletion("a"), revocation(1)} {
			s := stageAfter(t, first)
			if passed := s.applies(c.request); passed != c.passes {
				t.Errorf("%s after %v: executed before the commit: %t", name, first, passed)
			}
			if s.commitAll(); s.client.State().Applied != s.next-1 {
				t.Errorf("%s after %v: not executed after the commit", name, first)
			}
		}
	}
}

func TestCredit_CountsADeletionOfFewLongKeysAsLarge(t *testing.T) {
	s := stageAfter(t, prefixDeletion("a"))
	if !s.applies(storetest.PutOf(strings.Repeat("x", smallCredit/4), 1)) || s.applies(prefixDeletion("x")) {
		t.Error("the put must pass, and the deletion of its key must wait")
	}
}

func TestCredit_StillBoundsTheWritesAfterALargeDeletion(t *testing.T) {
	const value = 1000
	s := stageAfter(t, prefixDeletion("a"))
	s.backend.writes = nil
	for range smallCredit / value {
		s.applies(storetest.PutOf("x", value))
	}
	others := 0
	for _, w := range s.backend.writes {
		others += w.Bytes
	}
	if others < smallCredit || others > smallCredit+2*value {
		t.Errorf("%d bytes are unwritten beside the deletion", others)
	}
}
