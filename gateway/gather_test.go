package gateway

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"
	protobuf "google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"troupe/gateway/internal/admission"
	"troupe/gateway/internal/rpcerr"
	"troupe/proto"
	"troupe/storeactor"
)

// keysRoom is a fake with many keys that are read in pieces. It counts the bodies that have been made and not released.
type keysRoom struct {
	*fakeRoom
	kvs []*mvccpb.KeyValue
	// piecesKeysMax, if set, ends a chunk early, as the store does after a few MiB.
	piecesKeysMax int64

	mu        sync.Mutex
	held      int
	heldMost  int
	readBytes int
	compacted int // how many more pieces behind the first are refused as compacted
}

func (r *keysRoom) from(key []byte) []*mvccpb.KeyValue {
	for i, kv := range r.kvs {
		if bytes.Compare(kv.Key, key) >= 0 {
			return r.kvs[i:]
		}
	}
	return nil
}

func (r *keysRoom) RangeChunk(ctx context.Context, _ *pb.RangeRequest, from []byte, limit int64) (
	storeactor.RangeChunk, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if from != nil && r.compacted > 0 {
		r.compacted--
		return storeactor.RangeChunk{}, storeactor.ErrCompacted
	}
	chunk := storeactor.RangeChunk{At: 8, Result: &proto.Result{Revision: 9}}
	kvs := r.from(from)
	if r.piecesKeysMax > 0 {
		limit = min(limit, r.piecesKeysMax)
	}
	if int64(len(kvs)) > limit {
		chunk.Next = kvs[limit].Key
		kvs = kvs[:limit]
	}
	for _, kv := range kvs {
		encoded, err := protobuf.Marshal(kv)
		if err != nil {
			return chunk, err
		}
		piece := protowire.AppendBytes(protowire.AppendTag(nil, 2, protowire.BytesType), encoded)
		chunk.Result.Body.Pieces = append(chunk.Result.Body.Pieces, piece)
	}
	chunk.Keys, chunk.Bytes = int64(len(kvs)), chunk.Result.Body.Len()
	size := chunk.Bytes
	r.held += size
	r.readBytes += size
	r.heldMost = max(r.heldMost, r.held)
	chunk.Result.Body.Release = func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.held -= size
	}
	return chunk, nil
}

func (r *keysRoom) CountFrom(_ *pb.RangeRequest, from []byte) (int64, error) {
	return int64(len(r.from(from))), nil
}

// newKeysEdge serves keys whose values have the sizes.
func newKeysEdge(t testing.TB, bytesMax int64, sizes ...int) (*edge, *keysRoom) {
	room := &keysRoom{}
	for i, size := range sizes {
		room.kvs = append(room.kvs, &mvccpb.KeyValue{Key: fmt.Appendf(nil, "key%06d", i), Value: make([]byte, size),
			CreateRevision: int64(i), ModRevision: int64(i), Version: 1})
	}
	return newReadyEdge(t, func(c *Config) {
		room.fakeRoom = c.Store.(*fakeRoom)
		c.Store = room
		withMemory(bytesMax)(c)
	}), room
}

func TestGather_PiecesAreTheWholeRange(t *testing.T) {
	var e *edge
	var room *keysRoom
	e, room = newKeysEdge(t, 32<<20)
	kv := pb.NewKVClient(e.conn)
	rapid.Check(t, func(rt *rapid.T) {
		small := rapid.SliceOfN(rapid.IntRange(0, 300), 0, 3000)
		large := rapid.SliceOfN(rapid.SampledFrom([]int{0, 10, 1000, 70_000, 900_000}), 0, 25)
		sizes := append(small.Draw(rt, "small"), large.Draw(rt, "large")...)
		kvs := make([]*mvccpb.KeyValue, len(sizes))
		for i, size := range sizes {
			kvs[i] = &mvccpb.KeyValue{Key: fmt.Appendf(nil, "key%06d", i), Value: bytes.Repeat([]byte{byte(i)}, size),
				ModRevision: int64(i + 1)}
		}
		room.mu.Lock()
		room.kvs, room.compacted = kvs, rapid.IntRange(0, 3).Draw(rt, "compactions")
		room.mu.Unlock()
		want := &pb.RangeResponse{Kvs: kvs, Count: int64(len(kvs))}
		q := &pb.RangeRequest{Key: []byte("a"), RangeEnd: []byte("z")}
		if q.Limit = int64(rapid.IntRange(0, len(kvs)+1).Draw(rt, "limit")); q.Limit > 0 && q.Limit < want.Count {
			want.Kvs, want.More = kvs[:q.Limit], true
		}
		got, err := kv.Range(within(t), q, grpc.MaxCallRecvMsgSize(64<<20))
		if err != nil {
			rt.Fatal(err)
		}
		want.Header = &pb.ResponseHeader{ClusterId: 5, MemberId: 7, Revision: 9, RaftTerm: 3}
		if !protobuf.Equal(got, want) {
			rt.Fatalf("%d keys, count %d, more %v, want %d, %d, %v", len(got.Kvs), got.Count, got.More, len(want.Kvs),
				want.Count, want.More)
		}
	})
	eventually(t, "everything is released", func() bool {
		room.mu.Lock()
		defer room.mu.Unlock()
		return room.held == 0 && e.admission.Stats().ResponseBytes == 0
	})
}

// Many readers of an answer that fills half the bound: what exists at a time stays near the bound, nobody is refused.
func TestGather_ManyReadersStayWithinTheBound(t *testing.T) {
	const readers, keys, size, bound = 12, 400, 32 << 10, 24 << 20 // an answer has 12.5 MiB
	sizes := make([]int, keys)
	for i := range sizes {
		sizes[i] = size
	}
	e, room := newKeysEdge(t, bound, sizes...)
	var wait sync.WaitGroup
	for range readers {
		conn := dialGRPC(t, e)
		wait.Go(func() {
			got, err := pb.NewKVClient(conn).Range(within(t), &pb.RangeRequest{Key: []byte("a"), RangeEnd: []byte("z")},
				grpc.MaxCallRecvMsgSize(64<<20))
			if err != nil || len(got.Kvs) != keys {
				t.Errorf("%d keys: %v", len(got.GetKvs()), err)
			}
		})
	}
	wait.Wait()
	eventually(t, "all bytes are back", func() bool { return e.admission.Stats().ResponseBytes == 0 })
	if n := e.admission.Stats(); n.HighWater > bound || n.HighWater < bound/2 {
		t.Errorf("%d bytes were in flight, the bound is %d", n.HighWater, bound)
	}
	room.mu.Lock()
	defer room.mu.Unlock()
	// The piece that each is reading comes on top.
	if most := bound + readers*3*pieceBytes/2; room.held != 0 || room.heldMost > most {
		t.Errorf("%d bytes existed at a time, at most %d were expected; %d are left", room.heldMost, most, room.held)
	}
}

// The first values suggest 5 GB. Neither an idle pool nor a wait for a crowded one may go by that.
func TestGather_AFewLargeValuesBeforeManySmallOnesAreServed(t *testing.T) {
	sizes := append(slices.Repeat([]int{512 << 10}, 12), make([]int, 10_000)...)
	e, _ := newKeysEdge(t, 32<<20, sizes...)
	listed := make(chan error, 1)
	list := func() {
		got, err := pb.NewKVClient(e.conn).Range(within(t), &pb.RangeRequest{Key: []byte("a"), RangeEnd: []byte("z")},
			grpc.MaxCallRecvMsgSize(64<<20))
		if err == nil && len(got.Kvs) != len(sizes) {
			err = fmt.Errorf("%d keys", len(got.Kvs))
		}
		listed <- err
	}
	list()
	if err := <-listed; err != nil {
		t.Fatalf("alone: %v", err)
	}
	others := e.admission.Reserver(t.Context(), admission.Response)
	defer others.Take(8 << 20).Release()
	leaves := others.Take(18 << 20)
	go list()
	eventually(t, "it waits", func() bool { return e.admission.Stats().Waiting == 1 })
	leaves.Release()
	if err := receive(t, listed); err != nil {
		t.Errorf("after a wait: %v", err)
	}
}

// A list that can never fit is refused when that is certain, and does not wait.
func TestGather_LargerThanThePoolIsRefusedAtOnce(t *testing.T) {
	const size = 64 << 10
	e, room := newKeysEdge(t, 8<<20, slices.Repeat([]int{size}, 160)...)
	all := &pb.RangeRequest{Key: []byte("a"), RangeEnd: []byte("z")}
	_, err := pb.NewKVClient(e.conn).Range(within(t), all)
	wantCode(t, err, codes.FailedPrecondition)
	room.mu.Lock()
	if room.held != 0 || room.heldMost > 8<<20 {
		t.Errorf("%d bytes were read, and %d are left", room.heldMost, room.held)
	}
	room.mu.Unlock()
	all.Limit = 50
	if page, err := pb.NewKVClient(e.conn).Range(within(t), all); err != nil || len(page.Kvs) != 50 {
		t.Errorf("a page has %d keys: %v", len(page.GetKvs()), err)
	}
	eventually(t, "all bytes are back", func() bool { return e.admission.Stats().ResponseBytes == 0 })
	wantPage(t, e, "/metrics", "troupe_gateway_answers_refused_total 1")
}

// A read of the past that a compaction passes is refused; one of what is current begins again, but not for ever.
func TestGather_CompactionThatPassesTheRange(t *testing.T) {
	sizes := make([]int, 40)
	for i := range sizes {
		sizes[i] = 200 << 10
	}
	e, room := newKeysEdge(t, 64<<20, sizes...)
	ask := func(revision int64, compactions int) error {
		room.mu.Lock()
		room.compacted = compactions
		room.mu.Unlock()
		_, err := pb.NewKVClient(e.conn).Range(within(t), &pb.RangeRequest{Key: []byte("a"), RangeEnd: []byte("z"),
			Revision: revision}, grpc.MaxCallRecvMsgSize(64<<20))
		return err
	}
	if err := ask(0, 3); err != nil {
		t.Errorf("a read of what is current: %v", err)
	}
	const compacted = "etcdserver: mvcc: required revision has been compacted"
	wantStatus(t, ask(8, 1), codes.OutOfRange, compacted)
	wantStatus(t, ask(0, 1000), codes.OutOfRange, compacted)
	eventually(t, "all bytes are back", func() bool { return e.admission.Stats().ResponseBytes == 0 })
}

func TestGather_ARangeThatCannotFitIsReadOnlyOnce(t *testing.T) {
	const pool, value = 32 << 20, 100_000
	for _, total := range []int{pool * 9 / 10, 10 * pool} {
		e, store := newKeysEdge(t, pool, slices.Repeat([]int{value}, total/value)...)
		store.piecesKeysMax = 30
		_, err := pb.NewKVClient(e.conn).Range(within(t), &pb.RangeRequest{Key: []byte("a"), RangeEnd: []byte("z")})
		wantCode(t, err, status.Code(rpcerr.Status(rpcerr.ErrExceedsMemory)))
		if store.mu.Lock(); store.readBytes > pool || store.held != 0 {
			t.Errorf("of %d bytes, %d were read and %d are still held", total, store.readBytes, store.held)
		}
		store.mu.Unlock()
		eventually(t, "all bytes are back", func() bool { return e.admission.Stats().ResponseBytes == 0 })
	}
}

// After large values, the estimate for the small ones that follow is far too high.
func TestGather_SmallValuesAfterLargeOnesAreNotMeasured(t *testing.T) {
	const pool, large, small = 32 << 20, 100, 10_000
	sizes := slices.Concat(slices.Repeat([]int{100_000}, large), slices.Repeat([]int{500}, small))
	e, store := newKeysEdge(t, pool, sizes...)
	store.piecesKeysMax = 30
	other := e.admission.Reserver(t.Context(), admission.Response)
	if err := other.Reserve(within(t), pool*2/3); err != nil {
		t.Fatal(err)
	}
	done := make(chan error)
	go func() {
		_, err := pb.NewKVClient(e.conn).Range(within(t), &pb.RangeRequest{Key: []byte("a"), RangeEnd: []byte("z")},
			grpc.MaxCallRecvMsgSize(pool))
		done <- err
	}()
	eventually(t, "the range waits for memory", e.admission.Short)
	if store.mu.Lock(); store.readBytes > large*100_000+small*500/10 {
		t.Errorf("%d bytes were read before the wait", store.readBytes)
	}
	store.mu.Unlock()
	other.Release()
	if err := <-done; err != nil {
		t.Error(err)
	}
}

// meteredRoom answers a transaction after it has reported to the call's meter that it loaded so many bytes.
type meteredRoom struct {
	*fakeRoom
	loads int
}

func (r meteredRoom) Txn(ctx context.Context, t *pb.TxnRequest) (*proto.Result, error) {
	for loaded := 1 << 20; loaded <= r.loads; loaded += 1 << 20 {
		if err := ctx.(storeactor.Meter).Loaded(loaded); err != nil {
			return nil, err
		}
	}
	return r.fakeRoom.Txn(ctx, t)
}

func rangeOp(key, end string) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestRange{
		RequestRange: &pb.RangeRequest{Key: []byte(key), RangeEnd: []byte(end)}}}
}

func TestWholeRead_WaitsOrIsRefusedWhileItLoads(t *testing.T) {
	for loads, want := range map[int]error{40 << 20: nil, 100 << 20: rpcerr.Status(rpcerr.ErrExceedsMemory)} {
		e := newReadyEdge(t, func(c *Config) {
			withMemory(64 << 20)(c)
			c.Store = meteredRoom{c.Store.(*fakeRoom), loads}
		})
		others := e.admission.Reserver(t.Context(), admission.Response)
		crowd, answered := others.Take(48<<20), make(chan error, 1)
		go func() {
			_, err := pb.NewKVClient(e.conn).Txn(within(t), &pb.TxnRequest{Success: []*pb.RequestOp{rangeOp("a", "z")}})
			answered <- err
		}()
		eventually(t, "it waits", func() bool { return e.admission.Stats().Waiting == 1 })
		crowd.Release()
		wantCode(t, receive(t, answered), status.Code(want))
		eventually(t, "all bytes are back", func() bool { return e.admission.Stats().ResponseBytes == 0 })
	}
}

func TestWrite_ThatReturnsManyValuesWaitsBeforeItIsProposed(t *testing.T) {
	e, _ := newKeysEdge(t, 64<<20, make([]int, 1000)...)
	kv, others := pb.NewKVClient(e.conn), e.admission.Reserver(t.Context(), admission.Response)
	crowd, answered := others.Take(52<<20), make(chan error, 1)
	write := func(read *pb.RequestOp) error {
		_, err := kv.Txn(within(t), &pb.TxnRequest{Success: []*pb.RequestOp{putOp([]byte("w")), read}})
		return err
	}
	go func() { answered <- write(rangeOp("a", "z")) }()
	eventually(t, "it waits", func() bool { return e.admission.Stats().Waiting == 1 })
	if err := write(rangeOp("a", "")); err != nil || len(e.room.proposed()) != 1 {
		t.Errorf("a write that returns one value: %v, with %d proposals", err, len(e.room.proposed()))
	}
	crowd.Release()
	if err := receive(t, answered); err != nil {
		t.Error(err)
	}
}

func TestWrite_ThatKeepsReturningSmallValuesStopsWaiting(t *testing.T) {
	e, room := newKeysEdge(t, 64<<20, make([]int, 1000)...)
	e.room.mu.Lock()
	e.room.proposeFn = func(*pb.InternalRaftRequest) (*proto.Result, error) {
		return e.room.result(&pb.DeleteRangeResponse{PrevKvs: room.kvs}), nil
	}
	e.room.mu.Unlock()
	write := func() {
		t.Helper()
		all := &pb.DeleteRangeRequest{Key: []byte("a"), RangeEnd: []byte("z"), PrevKv: true}
		if _, err := pb.NewKVClient(e.conn).DeleteRange(within(t), all); err != nil {
			t.Fatal(err)
		}
	}
	for range 20 {
		write()
	}
	others := e.admission.Reserver(t.Context(), admission.Response)
	defer others.Take(52 << 20).Release() // the first guess would wait for these
	write()
}

// costlyRoom needs so many bytes to apply any write.
type costlyRoom struct {
	*keysRoom
	bytes int64
}

func (r costlyRoom) ApplyBytes(context.Context, *pb.InternalRaftRequest) (int64, error) {
	return r.bytes, nil
}

func (costlyRoom) LoadedBytes(context.Context, *pb.InternalRaftRequest) (int64, error) { return 0, nil }

// loadingRoom loads so many bytes of values for any write.
type loadingRoom struct {
	*fakeRoom
	bytes int64
}

func (loadingRoom) ApplyBytes(context.Context, *pb.InternalRaftRequest) (int64, error) { return 0, nil }

func (r loadingRoom) LoadedBytes(context.Context, *pb.InternalRaftRequest) (int64, error) {
	return r.bytes, nil
}

func TestWrite_WaitsForTheValuesThatItLoadsButIsNeverTooLargeForThem(t *testing.T) {
	for _, bytes := range []int64{8 << 20, 1 << 30} {
		e := newReadyEdge(t, func(c *Config) {
			withMemory(64 << 20)(c)
			c.Store = loadingRoom{c.Store.(*fakeRoom), bytes}
		})
		others := e.admission.Reserver(t.Context(), admission.Response)
		held := others.Take(50 << 20)
		answered := make(chan error, 1)
		go func() {
			_, err := pb.NewKVClient(e.conn).Put(within(t), &pb.PutRequest{Key: []byte("k"), PrevKv: true})
			answered <- err
		}()
		eventually(t, "it waits", func() bool { return e.admission.Stats().Waiting == 1 || len(answered) > 0 })
		if len(e.room.proposed()) > 0 {
			t.Error("it was proposed without its memory")
		}
		held.Release()
		wantCode(t, receive(t, answered), codes.OK)
		eventually(t, "all bytes are back", func() bool { return e.admission.Stats().ResponseBytes == 0 })
	}
}

func TestWrite_DoesNotWaitForAValueOfItsOwnSize(t *testing.T) {
	const size = 100 << 10
	e := newReadyEdge(t, func(c *Config) {
		withMemory(64 << 20)(c)
		c.Store = loadingRoom{c.Store.(*fakeRoom), 2 * size}
	})
	others := e.admission.Reserver(t.Context(), admission.Response)
	defer others.Take(40 << 20).Release()
	waiter := e.admission.Reserver(t.Context(), admission.Response)
	go func() {
		defer waiter.Release()
		_ = waiter.Reserve(t.Context(), 30<<20) // ends with the test
	}()
	eventually(t, "a list waits", func() bool { return e.admission.Stats().Waiting == 1 })
	_, err := pb.NewKVClient(e.conn).Put(within(t), &pb.PutRequest{Key: []byte("k"), Value: make([]byte, size)})
	wantCode(t, err, codes.OK)
}

func TestDeletion_ReservesItsMemoryBeforeItIsProposed(t *testing.T) {
	start := func(bytes int64) *edge {
		return newReadyEdge(t, func(c *Config) {
			withMemory(64 << 20)(c)
			room := &keysRoom{fakeRoom: c.Store.(*fakeRoom)}
			for i := range 1000 {
				room.kvs = append(room.kvs, &mvccpb.KeyValue{Key: fmt.Appendf(nil, "key%06d", i)})
			}
			c.Store = costlyRoom{room, bytes}
		})
	}
	for _, previous := range []bool{false, true} {
		request := &pb.DeleteRangeRequest{Key: []byte("a"), RangeEnd: []byte("z"), PrevKv: previous}
		_, err := pb.NewKVClient(start(60<<20).conn).DeleteRange(within(t), request)
		wantCode(t, err, codes.FailedPrecondition)

		e := start(45 << 20)
		e.admission.Account().Charge(20 << 20)
		answered := make(chan error, 1)
		go func() {
			_, err := pb.NewKVClient(e.conn).DeleteRange(within(t), request)
			answered <- err
		}()
		eventually(t, "it waits", func() bool { return e.admission.Stats().Waiting == 1 })
		if len(e.room.proposed()) > 0 {
			t.Error("it was proposed without its memory")
		}
		e.admission.Account().Return(20 << 20)
		wantCode(t, receive(t, answered), codes.OK)
		eventually(t, "all bytes are back", func() bool { return e.admission.Stats().ResponseBytes == 0 })
	}
}

// fillingRoom needs 40 MiB more each time it is asked.
type fillingRoom struct {
	*fakeRoom
	bytes int64
}

func (r *fillingRoom) ApplyBytes(context.Context, *pb.InternalRaftRequest) (int64, error) {
	r.bytes += 40 << 20
	return r.bytes, nil
}

func (*fillingRoom) LoadedBytes(context.Context, *pb.InternalRaftRequest) (int64, error) {
	return 0, nil
}

func TestDeletion_IsRefusedIfItsRangeHasOutgrownItsReservation(t *testing.T) {
	e := newReadyEdge(t, func(c *Config) {
		withMemory(64 << 20)(c)
		c.Store = &fillingRoom{fakeRoom: c.Store.(*fakeRoom)}
	})
	request := &pb.DeleteRangeRequest{Key: []byte("a"), RangeEnd: []byte("z")}
	_, err := pb.NewKVClient(e.conn).DeleteRange(within(t), request)
	wantStatus(t, err, codes.Unknown, tooManyRequests)
	if len(e.room.proposed()) > 0 {
		t.Error("it was proposed without its memory")
	}
}
