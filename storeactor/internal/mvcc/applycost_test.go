package mvcc

import (
	"fmt"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/proto"
	"troupe/storeactor/internal/storetest"
)

func applyBytes(t *testing.T, r *rig, request *pb.InternalRaftRequest) int64 {
	cost, costly := ApplyCostOf(request)
	if !costly {
		return 0
	}
	bytes, err := cost.Bytes(r.view())
	storetest.NoError(t, err)
	return bytes
}

func TestApplyCost_CountsEachLivingKeyOnce(t *testing.T) {
	r := newRig(t)
	for i := range 100 {
		r.put(fmt.Sprintf("%02d", i), "v")
	}
	del := storetest.OpOfDelete
	r.must(txnOf(del("00", "05")))
	nested := &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: &pb.TxnRequest{
		Success: []*pb.RequestOp{del("10", "20")}, Failure: []*pb.RequestOp{del("10", "20"), del("30", "35")}}}}
	for name, c := range map[string]struct {
		request *pb.InternalRaftRequest
		keys    int64
	}{
		"a put":                  {storetest.PutOf("k", 1), 0},
		"some deleted keys":      {&pb.InternalRaftRequest{DeleteRange: del("00", "10").GetRequestDeleteRange()}, 5},
		"several small ranges":   {txnOf(del("30", "32"), del("10", "12"), del("20", "22")), 6},
		"overlapping ranges":     {txnOf(del("10", "30"), del("15", "20"), del("25", "40")), 30},
		"a range without an end": {txnOf(del("95", "97"), del("90", "\x00"), del("80", "92")), 20},
		"an inverted range":      {txnOf(del("10", "30"), del("15", "05"), del("20", "40")), 30},
		"a nested transaction":   {txnOf(nested), 15},
	} {
		if got, want := applyBytes(t, r, c.request), c.keys*deletionBytes([]byte("00")); got != want {
			t.Errorf("%s: %d bytes, want %d", name, got, want)
		}
	}
}

func TestApplyCost_CountsTheValuesThatPutsKeep(t *testing.T) {
	const size = 10_000
	r := newRig(t)
	var puts []*pb.RequestOp
	for i := range keptValuesMin {
		r.must(storetest.PutOf(fmt.Sprint(i), size))
		puts = append(puts, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{
			RequestPut: &pb.PutRequest{Key: fmt.Append(nil, i), IgnoreValue: true}}})
	}
	r.checkpoint()
	if got := applyBytes(t, r, txnOf(puts...)); got/size != keptValuesMin*recordCopies {
		t.Errorf("%d bytes", got)
	}
}

func TestLeaseEndBytes_FollowsTheLargestLease(t *testing.T) {
	r := newRig(t)
	key := func(name string) []byte { return []byte(name + strings.Repeat("k", leaseEndBytesMin/5)) }
	attach := func(lease int64, names ...string) {
		for _, name := range names {
			r.must(&pb.InternalRaftRequest{Put: &pb.PutRequest{Key: key(name), Lease: lease}})
		}
	}
	expect := func(when string, keys int64) {
		t.Helper()
		if got, want := r.m.State().leaseEndBytes, keys*deletionBytes(key("a")); got != want {
			t.Errorf("%s: %d bytes, want %d", when, got, want)
		}
	}
	for id := range int64(2) {
		r.must(&pb.InternalRaftRequest{LeaseGrant: &pb.LeaseGrantRequest{ID: id + 1, TTL: 60}})
	}
	attach(1, "a")
	expect("with a small lease", 0)
	attach(1, "a", "b", "c", "d")
	attach(2, "x", "y")
	expect("with two large ones", 4)
	r.restart()
	expect("after a start", 4)
	r.delete(string(key("d")))
	expect("after a deletion", 3)
	attach(2, "c")
	r.must(&pb.InternalRaftRequest{LeaseRevoke: &pb.LeaseRevokeRequest{ID: 2}})
	expect("after a key has moved to a lease that ended", 2)
	attach(0, "a", "b")
	expect("without leased keys", 0)
	if left := r.m.leases.ends; len(left.bytes)+len(left.large) > 0 {
		t.Errorf("%+v is left", left)
	}
}

func TestReplacementBytes_FollowTheKeysThatAreNotPacked(t *testing.T) {
	r := newRig(t)
	expect := func(when string, some bool) {
		t.Helper()
		want := int64(0)
		r.m.tree.Ascend(nil, func(e *keyEntry) bool {
			want += e.replacementBytes()
			return true
		})
		keys := int64(r.m.keys)
		reserved := r.m.State().replacementBytes
		estimated := applyBytes(t, r, txnOf(storetest.OpOfDelete("a", "z"))) - keys*deletionBytes([]byte("a"))
		if reserved != want || estimated != want || some != (want > 0) {
			t.Errorf("%s: %d bytes reserved and %d estimated, of %d", when, reserved, estimated, want)
		}
	}
	for range packedVersionsMax {
		r.put("a", "v")
		r.put("b", "v")
	}
	expect("with packed keys", false)
	r.delete("a")
	if !r.m.peek([]byte("a")).packable() {
		t.Error("the deletion has unpacked the key")
	}
	r.put("a", "v")
	expect("after a key was created again", true)
	r.put("b", "v")
	expect("with many versions", true)
	r.restart()
	expect("after a start", true)
	r.must(storetest.CompactAt(r.delete("b")))
	r.compactAll()
	expect("after a compaction", false)
}

func TestValue_IsNeverARunOfTombstones(t *testing.T) {
	r := newRig(t)
	r.put("a", "v")
	deleted := r.delete("a")
	if value, found := r.view().Value(proto.Version{Main: deleted}); found {
		t.Errorf("a deletion has the value %q", value)
	}
}
