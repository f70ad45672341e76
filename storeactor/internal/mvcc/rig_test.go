package mvcc

import (
	"slices"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/proto"
	"troupe/storeactor/internal/dbfile"
	"troupe/storeactor/internal/modelfile"
	"troupe/storeactor/internal/schema"
	"troupe/storeactor/internal/storetest"
)

// rig drives a machine without actors: it executes requests one by one and plays the backend itself, on the model
// file.
type rig struct {
	tb      testing.TB
	file    *modelfile.ModelFile
	m       *Machine
	unsent  []proto.BucketWrite
	events  []proto.Event
	changes []proto.LeaseChange
	cache   int64 // bytes
	// overQuota says that the last request asked for the NOSPACE alarm.
	overQuota bool
}

func newRig(tb testing.TB) *rig {
	r := &rig{tb: tb, file: modelfile.NewModelFile(modelfile.ModelOptions{}), cache: 1 << 20}
	r.start()
	return r
}

// start makes the machine from the file.
func (r *rig) start() {
	restored, err := Restore(r.file, r.cache)
	if err != nil {
		r.tb.Fatal(err)
	}
	r.m = NewMachine(restored, storetest.RigLeaseTTLMin, -1)
}

// mustRun executes a request that must succeed.
func (r *rig) mustRun(request *pb.InternalRaftRequest) {
	r.tb.Helper()
	if _, err := r.run(request, true); err != nil {
		r.tb.Fatal(err)
	}
}

// tallyOf executes a request and gives what it counted.
func (r *rig) tallyOf(request *pb.InternalRaftRequest) Tally {
	r.m.Execute(&proto.Batch{Commands: []proto.Command{
		{Index: r.m.applied + 1, Term: 1, Request: request, Answer: storetest.Discard{}}}})
	return r.m.TakeOutput().Tally
}

// run executes one request as an entry of its own.
func (r *rig) run(request *pb.InternalRaftRequest, waited bool) (*proto.Result, error) {
	c := proto.Command{Index: r.m.applied + 1, Term: 1, Request: request}
	if waited {
		c.Answer = storetest.Discard{}
	}
	r.m.Execute(&proto.Batch{Commands: []proto.Command{c}})
	o := r.m.TakeOutput()
	r.overQuota = o.OverQuota
	r.unsent = slices.AppendSeq(r.unsent, Records(o.Writes))
	r.events = append(r.events, o.Events...)
	r.changes = append(r.changes, o.Leases...)
	if !waited {
		return nil, nil
	}
	return o.Answers[0].Result, o.Answers[0].Err
}

// must is run for a request that cannot fail.
func (r *rig) must(request *pb.InternalRaftRequest) *proto.Result {
	r.tb.Helper()
	result, err := r.run(request, true)
	if err != nil {
		r.tb.Fatalf("%v: %v", request, err)
	}
	return result
}

func (r *rig) put(key, value string) proto.Revision {
	r.tb.Helper()
	return r.must(&pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte(key), Value: []byte(value)}}).Revision
}

func (r *rig) delete(key string) proto.Revision {
	r.tb.Helper()
	return r.must(&pb.InternalRaftRequest{DeleteRange: &pb.DeleteRangeRequest{Key: []byte(key)}}).Revision
}

// write commits writes to the file and gives the machine the new handle.
func (r *rig) write(writes []proto.BucketWrite) {
	r.tb.Helper()
	storetest.NoError(r.tb, dbfile.Commit(r.file.Begin, writes...))
	view, err := r.file.View()
	if err != nil {
		r.tb.Fatal(err)
	}
	old := r.m.Checkpointed(r.m.applied, r.m.revision, view, r.file.Sizes())
	old.Release()
}

// checkpoint writes everything executed so far.
func (r *rig) checkpoint() {
	r.tb.Helper()
	r.write(r.unsent)
	r.unsent = nil
}

// compactAll finishes the compactions under way, the index in small steps and then the file.
func (r *rig) compactAll() {
	r.tb.Helper()
	for r.m.CompactionDue() {
		request := r.m.CompactStep(3)
		if request == nil {
			continue
		}
		r.checkpoint()
		r.deletePhysically(request)
		close(r.m.CompactedPhysically(request.Revision))
	}
}

func (r *rig) deletePhysically(request *CompactFile) {
	r.tb.Helper()
	r.write(append(r.deletions(request), proto.BucketWrite{
		Bucket: proto.BucketMeta, Key: schema.MetaFinished,
		Value: schema.AppendVersionKey(nil, proto.Version{Main: request.Revision}),
	}))
}

// deletions returns the writes that delete what a compaction removed, all of which the file must have.
func (r *rig) deletions(request *CompactFile) []proto.BucketWrite {
	r.tb.Helper()
	var gone []proto.BucketWrite
	var last proto.Version
	for v, ok := request.Removed.First(); ok; v, ok = request.Removed.First() {
		request.Removed.DropFirst()
		key := schema.AppendVersionKey(nil, v)
		_, found, _ := r.m.file.ValueSize(proto.BucketKey, key)
		if !found {
			key = append(key, schema.TombstoneMark)
			_, found, _ = r.m.file.ValueSize(proto.BucketKey, key)
		}
		if !found || !last.Less(v) {
			r.tb.Fatalf("the compaction at %d removes %v after %v; in the file: %v", request.Revision, v, last, found)
		}
		gone, last = append(gone, proto.BucketWrite{Bucket: proto.BucketKey, Key: key, Delete: true}), v
	}
	return gone
}

// restart ends the machine with everything written, and starts anew from the file. The applied index is the rig's
// own.
func (r *rig) restart() {
	r.tb.Helper()
	r.checkpoint()
	applied := r.m.applied
	r.m.file.Release()
	r.start()
	r.m.applied = applied
}

// view reads the present state; the handle is the machine's.
func (r *rig) view() *View { return NewView(r.m.State()) }

func (r *rig) get(key string) (string, bool) {
	r.tb.Helper()
	answer := &pb.RangeResponse{}
	storetest.Decode(r.tb, r.must(&pb.InternalRaftRequest{Range: &pb.RangeRequest{Key: []byte(key)}}), answer)
	if len(answer.Kvs) == 0 {
		return "", false
	}
	return string(answer.Kvs[0].Value), true
}

func (r *rig) stored() []string { return storetest.StoredVersions(r.m.file) }
