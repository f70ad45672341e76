package replay

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"hash/crc32"
	"io"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	protobuf "google.golang.org/protobuf/proto"

	"troupe/proto"
)

// chunkKeys is how many keys are read at a time. It is small, because each value may be megabytes long.
const chunkKeys = 64

// Keys calls f for each key from key up to end, in order. end is a range_end of etcd's API.
func (s *Store) Keys(ctx context.Context, key, end []byte, f func(*mvccpb.KeyValue) error) error {
	for from := []byte(nil); ctx.Err() == nil; {
		chunk, err := s.client.RangeChunk(ctx, &pb.RangeRequest{Key: key, RangeEnd: end}, from, chunkKeys)
		if err != nil {
			return err
		}
		var response pb.RangeResponse
		err = protobuf.Unmarshal(bytes.Join(chunk.Result.Body.Pieces, nil), &response)
		release(chunk.Result)
		for i := 0; err == nil && i < len(response.Kvs); i++ {
			err = f(response.Kvs[i])
		}
		from = chunk.Next
		if err != nil || from == nil {
			return err
		}
	}
	return context.Cause(ctx)
}

func release(r *proto.Result) {
	if r.Body.Release != nil {
		r.Body.Release()
	}
}

// Digest summarizes a database. Two databases with the same keys, old revisions, leases, users and roles have equal
// digests.
type Digest struct {
	Revision, Compacted proto.Revision
	Keys, Leases, Auth  uint32
}

// Digest reads the whole database and returns its digest. The store must not have been stopped.
//
// Digest does not use HashKV. At the revision of a compaction, the result of HashKV depends on whether this process ran
// that compaction.
func (s *Store) Digest(ctx context.Context) (Digest, error) {
	if err := s.settle(ctx); err != nil {
		return Digest{}, err
	}
	committed, err := s.Snapshot(ctx) // only to wait for a commit; this copies nothing
	if err != nil {
		return Digest{}, err
	}
	if err := committed.Close(); err != nil {
		return Digest{}, err
	}
	view, err := s.file.View()
	if err != nil {
		return Digest{}, err
	}
	defer view.Release()
	scan := func(sum io.Writer, bucket proto.Bucket) error {
		return view.Scan(bucket, nil, nil, func(key, record []byte) bool {
			_, _ = sum.Write(key) // a hash does not fail
			_, _ = sum.Write(record)
			return ctx.Err() == nil
		})
	}
	state, keys, leases, auth := s.State(), crc32.NewIEEE(), crc32.NewIEEE(), crc32.NewIEEE()
	state.Leases(func(l proto.Lease) bool {
		fmt.Fprintln(leases, l.ID, l.TTL)
		return true
	})
	fmt.Fprintln(auth, state.AuthEnabled, state.AuthRevision)
	err = cmp.Or(scan(keys, proto.BucketKey), scan(auth, proto.BucketAuthUsers), scan(auth, proto.BucketAuthRoles),
		context.Cause(ctx))
	return Digest{state.Revision, state.Compacted, keys.Sum32(), leases.Sum32(), auth.Sum32()}, err
}
