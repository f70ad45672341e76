//go:build long

package damage

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"go.etcd.io/bbolt"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
)

// versions are the puts and deletions in a snapshot file, oldest first. They answer a list and a watch as a member
// would, so that the checker can judge a file like a member.
type versions []*mvccpb.Event

// readVersions decodes the bucket "key". It checks what no answer shows: that each record lies under the right key,
// which is the revision, "_", the position in the transaction, and "t" for a deletion.
func readVersions(bucket *bbolt.Bucket) (all versions, err error) {
	var next uint64 // the position after that of the last record
	err = bucket.ForEach(func(key, value []byte) error {
		revision, position := int64(binary.BigEndian.Uint64(key)), binary.BigEndian.Uint64(key[9:])
		if revision != all.revision() {
			next = 0
		}
		e := &mvccpb.Event{Kv: &mvccpb.KeyValue{}}
		if err := proto.Unmarshal(value, e.Kv); err != nil {
			return fmt.Errorf("the record %x: %w", key, err)
		}
		right := len(key) == 17 && e.Kv.ModRevision == revision && len(e.Kv.Value) > 0 && uint64(e.Kv.Value[0]) == position
		if string(key[17:]) == "t" {
			e.Type = mvccpb.Event_DELETE
			e.Kv.ModRevision = revision // a tombstone holds only the key
			right = position > 0 && position <= changedKeys
		}
		if !right || key[8] != '_' || revision < all.revision() || position < next {
			return fmt.Errorf("the record %x holds %.300s", key, e.Kv.String())
		}
		next = position + 1
		all = append(all, e)
		return nil
	})
	return all, err
}

func (v versions) revision() int64 {
	if len(v) == 0 {
		return 0
	}
	return v[len(v)-1].Kv.ModRevision
}

// readThrough asks for every version through conn, which leads to v. Only compacted ones may be missing. So it lists
// the keys at the compaction, and watches them from there on. Each other version gets a watch of its own.
func (v versions) readThrough(ctx context.Context, conn grpc.ClientConnInterface, compacted int64) error {
	oldest := max(min(compacted, v.revision()), 2)
	list := &pb.RangeRequest{Key: allKeys, RangeEnd: allKeys, Revision: oldest, Serializable: true}
	_, err := pb.NewKVClient(conn).Range(ctx, list)
	errs := []error{err}
	watch := func(create *pb.WatchCreateRequest, through int64) {
		_, err := watchThrough(ctx, pb.NewWatchClient(conn), create, through)
		errs = append(errs, err)
	}
	watch(&pb.WatchCreateRequest{Key: allKeys, RangeEnd: allKeys, StartRevision: oldest + 1}, v.revision())
	live := v.liveAt(oldest)
	for _, e := range v {
		if revision := e.Kv.ModRevision; revision <= oldest && live[string(e.Kv.Key)] != e.Kv {
			watch(&pb.WatchCreateRequest{Key: e.Kv.Key, StartRevision: revision}, revision)
		}
	}
	return errors.Join(errs...)
}

func (v versions) liveAt(revision int64) map[string]*mvccpb.KeyValue {
	live := map[string]*mvccpb.KeyValue{}
	for _, e := range v {
		switch {
		case e.Kv.ModRevision > revision:
		case e.Type == mvccpb.Event_DELETE:
			delete(live, string(e.Kv.Key))
		default:
			live[string(e.Kv.Key)] = e.Kv
		}
	}
	return live
}

// Invoke answers a list of all keys at a revision.
func (v versions) Invoke(_ context.Context, _ string, request, response any, _ ...grpc.CallOption) error {
	live := v.liveAt(request.(*pb.RangeRequest).Revision)
	r := response.(*pb.RangeResponse)
	r.Header = &pb.ResponseHeader{Revision: v.revision()}
	r.Count = int64(len(live))
	for _, key := range slices.Sorted(maps.Keys(live)) {
		r.Kvs = append(r.Kvs, live[key])
	}
	return nil
}

// NewStream opens a stream for one watch, of one key or of all.
func (v versions) NewStream(context.Context, *grpc.StreamDesc, string, ...grpc.CallOption) (grpc.ClientStream, error) {
	return &versionStream{versions: v}, nil
}

// versionStream sends each revision as one response.
type versionStream struct {
	grpc.ClientStream // nil: its other methods are not called
	versions          versions
	responses         []*pb.WatchResponse
}

func (s *versionStream) SendMsg(message any) error {
	create := message.(*pb.WatchRequest).GetCreateRequest()
	s.responses = []*pb.WatchResponse{{Created: true}}
	var revision int64
	for _, e := range s.versions {
		if e.Kv.ModRevision < create.StartRevision || create.RangeEnd == nil && !bytes.Equal(e.Kv.Key, create.Key) {
			continue
		}
		if e.Kv.ModRevision != revision {
			revision = e.Kv.ModRevision
			s.responses = append(s.responses, &pb.WatchResponse{Header: &pb.ResponseHeader{Revision: revision}})
		}
		last := s.responses[len(s.responses)-1]
		last.Events = append(last.Events, e)
	}
	return nil
}

func (s *versionStream) RecvMsg(message any) error {
	if len(s.responses) == 0 {
		return io.EOF
	}
	proto.Merge(message.(*pb.WatchResponse), s.responses[0])
	s.responses = s.responses[1:]
	return nil
}
