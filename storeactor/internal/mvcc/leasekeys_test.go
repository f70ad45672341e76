package mvcc

import (
	"fmt"
	"slices"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/proto"
)

func TestLeaseKeys_AreCountedForEveryID(t *testing.T) {
	r := newRig(t)
	ids := []int64{1, 2, 255, 256, 1<<63 - 1, -1 << 63, -2, -1}
	for i, id := range ids {
		r.must(&pb.InternalRaftRequest{LeaseGrant: &pb.LeaseGrantRequest{ID: id, TTL: 100}})
		for n := range 100 * i {
			r.must(&pb.InternalRaftRequest{Put: &pb.PutRequest{Key: fmt.Appendf(nil, "%d/%03d", i, n), Lease: id}})
		}
	}
	state := r.m.State()
	for i, id := range ids {
		want := slices.Collect(state.AttachedKeys(proto.LeaseID(id), nil))
		count, keys := state.LeaseKeyCount(proto.LeaseID(id), 1000), state.LeaseKeys(proto.LeaseID(id))
		if count != 100*i || len(want) != count || !slices.EqualFunc(keys, want, slices.Equal) {
			t.Errorf("lease %d: %d keys are counted and %d listed, want %d", id, count, len(keys), 100*i)
		}
		for from, skipped := range map[string]int{fmt.Sprintf("%d/050", i): 50, fmt.Sprintf("%d/0505", i): 51, "z": count} {
			got := slices.Collect(state.AttachedKeys(proto.LeaseID(id), []byte(from)))
			if !slices.EqualFunc(got, want[min(skipped, count):], slices.Equal) {
				t.Errorf("lease %d has %d keys from %q on", id, len(got), from)
			}
		}
	}
}
