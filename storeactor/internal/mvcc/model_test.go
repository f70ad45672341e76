package mvcc

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	gproto "google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"troupe/proto"
	"troupe/storeactor/internal/schema"
	"troupe/storeactor/internal/storetest"
	"troupe/storeactor/internal/valuecache"
)

// TestMachine_IsTheNaiveStore executes random requests on the store and on the list of all changes, while
// checkpoints, compaction steps and restarts happen at random, and compares every answer, every event and what is in
// the file. The txns are not checked for double changes first: apply must agree about those that a check would have
// refused, too.
func TestMachine_IsTheNaiveStore(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		r := newRig(t)
		if rapid.Bool().Draw(rt, "tiny cache") {
			r.m.cache.Limit(40)
		}
		n := storetest.NewNaive()
		for range rapid.IntRange(1, 40).Draw(rt, "steps") {
			switch rapid.IntRange(0, 9).Draw(rt, "between") {
			case 0:
				r.checkpoint()
			case 1:
				r.compactAll()
				checkFile(rt, r, n)
			case 2:
				r.restart()
			case 3:
				r.stepOrCrash(rt)
			case 4:
				r.m.cache.Sweep(5)
			}
			step(rt, r, n)
			checkState(rt, r, n)
		}
		r.compactAll()
		checkFile(rt, r, n)
		checkEvents(rt, r, n)
		if leaked := r.file.OpenViews(); leaked > 2 {
			rt.Fatalf("%d handles are open", leaked)
		}
	})
}

// stepOrCrash does one step of a compaction. If that was the last, it deletes some of the records and restarts.
func (r *rig) stepOrCrash(rt *rapid.T) {
	if !r.m.CompactionDue() {
		return
	}
	if request := r.m.CompactStep(2); request != nil {
		r.checkpoint()
		gone := r.deletions(request)
		r.write(gone[:rapid.IntRange(0, len(gone)).Draw(rt, "deleted before the crash")])
		r.restart()
	}
}

func step(rt *rapid.T, r *rig, n *storetest.Naive) {
	request := storetest.DrawRequest(rt, n)
	before := len(n.Log)
	r.events = nil
	waited := rapid.IntRange(0, 4).Draw(rt, "waited") > 0
	got, err := r.run(request, waited)
	want, wantErr := n.Apply(request)
	if r.m.revision != proto.Revision(n.Revision) {
		rt.Fatalf("%v\nrevision %d, want %d", request, r.m.revision, n.Revision)
	}
	if waited {
		compareAnswers(rt, r, request, got, err, want, wantErr)
		if wantErr == nil && got.Revision != proto.Revision(n.Revision) {
			rt.Fatalf("%v\nheader revision %d, want %d", request, got.Revision, n.Revision)
		}
	}
	changes := n.Log[before:]
	if len(changes) != len(r.events) {
		rt.Fatalf("%v\n%d events, want %d", request, len(r.events), len(changes))
	}
	for i := range changes {
		compareEvent(rt, n, &r.events[i], changes[i])
	}
}

func compareAnswers(rt *rapid.T, r *rig, request *pb.InternalRaftRequest, got *proto.Result, err error,
	want gproto.Message, wantErr error,
) {
	if !errors.Is(err, wantErr) || (err == nil) != (wantErr == nil) {
		rt.Fatalf("%v\nerror %v, want %v", request, err, wantErr)
	}
	if err != nil {
		return
	}
	into := want.ProtoReflect().New().Interface()
	storetest.Decode(r.tb, got, into)
	if !gproto.Equal(into, want) {
		rt.Fatalf("%v\ngot  %v\nwant %v", request, into, want)
	}
}

func compareEvent(rt *rapid.T, n *storetest.Naive, e *proto.Event, c storetest.NaiveChange) {
	want := gproto.Clone(c.Kv).(*mvccpb.KeyValue)
	want.ModRevision = c.Main
	kv := &mvccpb.KeyValue{}
	if err := gproto.Unmarshal(e.KeyValue, kv); err != nil || !gproto.Equal(kv, want) {
		rt.Fatalf("event %v %v, want %v", err, kv, want)
	}
	if e.Version != (proto.Version{Main: proto.Revision(c.Main), Sub: proto.SubRevision(c.Sub)}) ||
		(e.Kind == proto.EventDelete) != c.Deleted || !bytes.Equal(e.Key, c.Kv.Key) ||
		e.Created != (!c.Deleted && kv.CreateRevision == c.Main) {
		rt.Fatalf("event %+v, want %+v", e, c)
	}
	previous := n.One(c.Main-1, string(c.Kv.Key))
	for _, earlier := range n.Log {
		if earlier.Main == c.Main && earlier.Sub < c.Sub && bytes.Equal(earlier.Kv.Key, c.Kv.Key) {
			previous = earlier.Kv
		}
	}
	if e.Created {
		previous = nil // a created key has none, also when the same revision deleted it before
	}
	if c.Main-1 < n.Compacted {
		return
	}
	if previous == nil != (e.Previous == proto.Version{}) {
		rt.Fatalf("event %+v, previous is %v", e, previous)
	}
	if previous == nil {
		return
	}
	if e.PreviousKeyValue != nil {
		got := &mvccpb.KeyValue{}
		if err := gproto.Unmarshal(e.PreviousKeyValue, got); err != nil || !gproto.Equal(got, previous) {
			rt.Fatalf("previous %v, want %v", got, previous)
		}
	}
	if int64(e.Previous.Main) != previous.ModRevision {
		rt.Fatalf("previous %v, want %v", e.Previous, previous)
	}
}

// checkState compares what a reader of the published state sees, at a random revision and of all leases.
func checkState(rt *rapid.T, r *rig, n *storetest.Naive) {
	s := r.m.State()
	v := NewView(s)
	q := storetest.DrawRange(rt, n)
	want, wantErr := n.Ranged(q, n.Revision)
	if wantErr == nil {
		want.Header = nil
	}
	got, err := v.Range(q)
	compareAnswers(rt, r, &pb.InternalRaftRequest{Range: q}, got, err, want, wantErr)
	checkCache(rt, r)
	if s.Keys != len(n.At(n.Revision, "\x00", "\x00")) || s.LeaseCount() != len(n.Leases) {
		rt.Fatalf("%d keys and %d leases", s.Keys, s.LeaseCount())
	}
	for id := range n.Leases {
		var keys []string
		for _, k := range s.LeaseKeys(proto.LeaseID(id)) {
			keys = append(keys, string(k))
		}
		if !slices.Equal(keys, n.Attached(id)) {
			rt.Fatalf("keys of lease %d: %q, want %q", id, keys, n.Attached(id))
		}
	}
}

// checkCache compares what the cache believes to hold with its values, which must be those of living keys.
func checkCache(rt *rapid.T, r *rig) {
	held := int64(0)
	r.m.tree.Ascend(nil, func(e *keyEntry) bool {
		if !e.alive() {
			return true
		}
		if value := r.m.cache.Load(e.live.last()); value != nil {
			held += valuecache.Cost(value)
		}
		return true
	})
	if counted := r.m.cache.Bytes(); counted != held {
		rt.Fatalf("the cache counts %d bytes and holds %d", counted, held)
	}
}

// checkFile compares the key bucket with what must be left of it.
func checkFile(rt *rapid.T, r *rig, n *storetest.Naive) {
	r.checkpoint()
	if got, want := r.stored(), n.Kept(); !slices.Equal(got, want) {
		rt.Fatalf("compacted at %d\nfile has %v\nshould   %v", n.Compacted, got, want)
	}
}

// checkPiece: without its last revision a piece must be below the bound.
func checkPiece(rt *rapid.T, piece []proto.Event, size int) {
	sum := 0
	for i := range piece {
		if piece[i].Version.Main != piece[len(piece)-1].Version.Main {
			sum += piece[i].Size()
		}
	}
	if sum > 0 && sum >= size {
		rt.Fatalf("a piece of %d bytes goes on past its bound of %d", sum, size)
	}
}

// checkEvents reads the whole surviving history through a view, in pieces of a random size, and compares it.
func checkEvents(rt *rapid.T, r *rig, n *storetest.Naive) {
	v := r.view()
	key, end := storetest.DrawKey(rt), storetest.DrawEnd(rt)
	from := max(n.Compacted+1, 1)
	size := rapid.SampledFrom([]int{1, 300, 1 << 20}).Draw(rt, "piece")
	scan := rapid.Bool().Draw(rt, "scan")
	var got []proto.Event
	for next := proto.Revision(from); next <= proto.Revision(n.Revision); {
		var piece []proto.Event
		if scan {
			c := collector{view: v, keys: schema.NewKeyRange(key, end), through: v.revision, bytes: size, skippedMax: size}
			c.scan(next)
			piece, next = c.events, max(c.next, 0)
			if next == 0 {
				next = v.revision + 1
			}
		} else {
			var err error
			if piece, next, err = v.Events(schema.NewKeyRange(key, end), next, 1<<60, size); err != nil {
				rt.Fatal(err)
			}
		}
		checkPiece(rt, piece, size)
		got = append(got, piece...)
	}
	i := 0
	for _, c := range n.Log {
		if c.Main < from || !storetest.NaiveIn(string(key), string(end), string(c.Kv.Key)) {
			continue
		}
		if i == len(got) {
			rt.Fatalf("%d events, more expected", i)
		}
		compareEvent(rt, n, &got[i], c)
		i++
	}
	if i != len(got) {
		rt.Fatalf("%d events, want %d", len(got), i)
	}
}
