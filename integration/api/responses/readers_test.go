//go:build slow

package responses

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"

	"go.etcd.io/bbolt"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	protobuf "google.golang.org/protobuf/proto"

	"troupe/proto"
)

func allKeys() *pb.RangeRequest {
	return &pb.RangeRequest{Key: []byte(prefix), RangeEnd: []byte(prefixEnd)}
}

func (r *round) list(ctx context.Context) error {
	list, err := pb.NewKVClient(r.conn).Range(ctx, allKeys())
	if err != nil {
		return err
	}
	return r.watchAfter(ctx, "Range", list)
}

func (r *round) listStream(ctx context.Context) error {
	stream, err := pb.NewKVClient(r.conn).RangeStream(ctx, allKeys())
	if err != nil {
		return err
	}
	chunk, err := stream.Recv()
	if _, err := r.writeRandom(ctx, rand.New(rand.NewPCG(r.seed, writers))); err != nil {
		return err
	}
	list := new(pb.RangeResponse)
	for ; err == nil; chunk, err = stream.Recv() {
		protobuf.Merge(list, chunk.RangeResponse)
	}
	if !errors.Is(err, io.EOF) {
		return err
	}
	return r.watchAfter(ctx, "RangeStream", list)
}

// watchAfter checks a list, then keeps it current with a watch until a progress notification covers the whole round.
func (r *round) watchAfter(ctx context.Context, what string, list *pb.RangeResponse) error {
	if list.Count != int64(len(list.Kvs)) {
		return fmt.Errorf("count %d for %d keys", list.Count, len(list.Kvs))
	}
	cache := new(state).apply(list.Kvs...)
	r.expect(what, list.Header.Revision, *cache)
	if list.Header.Revision >= r.last {
		return nil
	}
	stream, err := pb.NewWatchClient(r.conn).Watch(ctx)
	if err != nil {
		return err
	}
	err = stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{
		Key: []byte(prefix), RangeEnd: []byte(prefixEnd), StartRevision: list.Header.Revision + 1}}})
	for err == nil {
		var m *pb.WatchResponse
		switch m, err = stream.Recv(); {
		case err != nil, m.Created:
		case m.CompactRevision != 0:
			return rpctypes.ErrGRPCCompacted
		case len(m.Events) == 0:
			r.expect(what+" at a progress notification", m.Header.Revision, *cache)
			if m.Header.Revision >= r.last {
				return nil
			}
		default:
			for _, e := range m.Events {
				cache.apply(e.Kv)
			}
			// While a watch catches up, the header is ahead of the events.
			newest := min(m.Events[len(m.Events)-1].Kv.ModRevision, m.Header.Revision)
			r.expect(what+" plus events", newest, *cache)
			err = stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_ProgressRequest{}})
		}
	}
	return err
}

func (r *round) txn(ctx context.Context) error {
	request := new(pb.TxnRequest)
	for i := 0; i < keyCount; i += 10 {
		request.Success = append(request.Success, &pb.RequestOp{Request: &pb.RequestOp_RequestRange{
			RequestRange: &pb.RangeRequest{Key: keyOf(i), RangeEnd: keyOf(i + 10)}}})
	}
	response, err := pb.NewKVClient(r.conn).Txn(ctx, request)
	if err != nil {
		return err
	}
	var got state
	for _, op := range response.Responses {
		got.apply(op.GetResponseRange().Kvs...)
	}
	r.expect("Txn", response.Header.Revision, got)
	return nil
}

// hash compares a hash taken during the writes with that of the same revision afterwards, unless a compaction has
// changed what is hashed.
func (r *round) hash(ctx context.Context) error {
	client := pb.NewMaintenanceClient(r.conn)
	got, err := client.HashKV(ctx, &pb.HashKVRequest{})
	if err != nil {
		return err
	}
	if got.HashRevision != got.Header.Revision || got.HashRevision < r.first {
		return fmt.Errorf("after revision %d: %v", r.first, got)
	}
	r.later(func() {
		want, err := client.HashKV(ctx, &pb.HashKVRequest{Revision: got.Header.Revision})
		if r.compacts() && (err != nil || want.CompactRevision != got.CompactRevision) {
			return
		}
		if err != nil || want.Hash != got.Hash {
			r.t.Errorf("seed %d: HashKV was %v, and is %v, %v", r.seed, got, want, err)
		}
	})
	return nil
}

func (r *round) snapshot(ctx context.Context) error {
	stream, err := pb.NewMaintenanceClient(r.conn).Snapshot(ctx, &pb.SnapshotRequest{})
	var content []byte
	for err == nil {
		var m *pb.SnapshotResponse
		m, err = stream.Recv()
		content = append(content, m.GetBlob()...)
	}
	if !errors.Is(err, io.EOF) {
		return err
	}
	path := filepath.Join(r.t.TempDir(), "db")
	if err := os.WriteFile(path, content, 0o600); err != nil {
		return err
	}
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{ReadOnly: true})
	if err != nil {
		return err
	}
	var got state
	var revision int64
	err = db.View(func(tx *bbolt.Tx) error {
		return tx.Bucket([]byte("key")).ForEach(func(key, value []byte) error {
			kv := new(mvccpb.KeyValue)
			if err := protobuf.Unmarshal(value, kv); err != nil {
				return err
			}
			got.apply(kv)
			revision = int64(binary.BigEndian.Uint64(key))
			return nil
		})
	})
	r.expect("Snapshot", revision, got)
	return errors.Join(err, db.Close(), os.Remove(path))
}

func (r *round) observe(ctx context.Context) error {
	stream, err := r.conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true}, "/v3electionpb.Election/Observe")
	if err != nil {
		return err
	}
	if err := stream.SendMsg(&proto.LeaderRequest{Name: []byte("k")}); err != nil {
		return err
	}
	for seen := int64(0); seen < r.last; {
		m := new(proto.LeaderResponse)
		if err := stream.RecvMsg(m); err != nil {
			return err
		}
		seen = m.Kv.ModRevision
		r.later(func() {
			if r.at(m.Header.Revision)[0].sum != crc32.ChecksumIEEE(m.Kv.Value) {
				r.t.Errorf("seed %d: Observe reports the value of revision %d at %d", r.seed, m.Kv.ModRevision, m.Header.Revision)
			}
		})
	}
	return nil
}
