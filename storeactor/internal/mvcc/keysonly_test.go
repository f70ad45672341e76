package mvcc

import (
	"fmt"
	"math/rand/v2"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	protobuf "google.golang.org/protobuf/proto"

	"troupe/proto"
	"troupe/storeactor/internal/dbfile"
	"troupe/storeactor/internal/schema"
	"troupe/storeactor/internal/storetest"
)

// countedLookups counts the records that are read from a view.
type countedLookups struct {
	dbfile.FileView
	lookups int
}

func (c *countedLookups) Append(to []byte, bucket proto.Bucket, key []byte) ([]byte, bool, error) {
	c.lookups++
	return c.FileView.Append(to, bucket, key)
}

// checkKeysOnly compares keys_only with the records of a prefix at each revision, and returns how many of them it read.
func (r *rig) checkKeysOnly(prefix byte) (lookups int) {
	r.tb.Helper()
	for at := max(r.m.compacted, 1); at <= r.m.revision; at++ {
		list := func(v *View, keysOnly bool) *pb.RangeResponse {
			result, err := v.Range(&pb.RangeRequest{Key: []byte{prefix}, RangeEnd: []byte{prefix + 1},
				Revision: int64(at), KeysOnly: keysOnly})
			storetest.NoError(r.tb, err)
			response := new(pb.RangeResponse)
			storetest.Decode(r.tb, result, response)
			return response
		}
		want := list(r.view(), false)
		for _, kv := range want.Kvs {
			kv.Value = nil
		}
		v := r.view()
		file := &countedLookups{FileView: v.file}
		v.file = file
		if got := list(v, true); !protobuf.Equal(got, want) {
			r.tb.Fatalf("at revision %d: got %v, want %v", at, got, want)
		}
		lookups += file.lookups
	}
	return lookups
}

func TestKeysOnly_ReadsOldRecordsOnlyOfKeysThatHadALease(t *testing.T) {
	for seed := range uint64(20) {
		random, r := rand.New(rand.NewPCG(seed, 0)), newRig(t)
		r.must(&pb.InternalRaftRequest{LeaseGrant: &pb.LeaseGrantRequest{ID: 1, TTL: 100}})
		for step := range 120 {
			// Keys under p never have a lease. Those that are seldom deleted outgrow the packed form.
			number := random.IntN(3)
			for _, key := range []string{fmt.Sprint("l", number), fmt.Sprint("p", number)} {
				put := &pb.PutRequest{Key: []byte(key), Value: []byte("value")}
				if key[0] == 'l' && random.IntN(10) == 0 {
					put.Lease = 1
				}
				if random.IntN(3+20*number) == 0 {
					r.delete(key)
				} else {
					r.must(&pb.InternalRaftRequest{Put: put})
				}
			}
			if step%10 != 9 {
				continue
			}
			r.checkpoint()
			switch random.IntN(4) {
			case 0:
				r.restart()
			case 1:
				r.must(&pb.InternalRaftRequest{Compaction: &pb.CompactionRequest{Revision: int64(r.m.revision - 9)}})
				r.compactAll()
			}
			r.checkKeysOnly('l')
			if lookups := r.checkKeysOnly('p'); lookups > 0 {
				t.Fatalf("seed %d, step %d: %d records were read", seed, step, lookups)
			}
		}
	}
}

func TestKeysOnly_ShowsTheVersionOfARecordAfterALostOne(t *testing.T) {
	r := newRig(t)
	r.put("k", "first")
	lost := schema.AppendVersionKey(nil, proto.Version{Main: r.put("k", "second")})
	r.put("k", "third")
	r.put("k", "fourth")
	r.checkpoint()
	r.write([]proto.BucketWrite{{Bucket: proto.BucketKey, Key: lost, Delete: true}})
	r.restart()
	r.delete("k") // the index alone answers for the newest version of a living key
	r.checkKeysOnly('k')
}
