package storeactor

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/actors"
	"troupe/proto"
	"troupe/storeactor/internal/backend"
	"troupe/storeactor/internal/schema"
	"troupe/storeactor/internal/storetest"
)

// newLeader returns a store that is ahead of every follower in these tests. Followers hold other keys, so that
// anything that survives an install shows in the hash.
func newLeader(t *testing.T) *boltStore {
	s := newBoltStore(t, Config{})
	s.fill("new", 100, 10)
	return s
}

func TestInstall_ReplacesAllState(t *testing.T) {
	leader := newLeader(t)
	leader.compactAll()
	leader.do(grantOf(5), &pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte("leased"), Lease: 5}},
		&pb.InternalRaftRequest{Alarm: &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, Alarm: pb.AlarmType_NOSPACE}})
	s := newBoltStore(t, Config{})
	s.do(grantOf(4), storetest.PutOf("old", 1))
	s.compactAll()
	in := leader.snapshotFor(s)
	queued := s.send(storetest.PutOf("uncommitted", 1))
	s.install(in)
	if _, err, done := queued.Poll(); !done || err != nil {
		t.Errorf("the batch before the install: answered %t, %v", done, err)
	}
	got, want := s.State(), leader.State()
	if got.Revision != want.Revision || got.Compacted != want.Compacted || got.Keys != 2 || got.LeaseCount() != 1 ||
		len(got.Alarms) != 1 || got.Membership.ClusterID != 7 || got.Unwritten != 0 || got.Sizes != s.file.Sizes() {
		t.Errorf("state %+v, the leader's %+v", got, want)
	}
	if hashes, err := s.CompactionHashes(s.ctx); err != nil || len(hashes) != 0 {
		t.Errorf("hashes of the old database: %v, %v", hashes, err)
	}
	for _, member := range []*boltStore{leader, s} {
		member.do(&pb.InternalRaftRequest{LeaseRevoke: &pb.LeaseRevokeRequest{ID: 5}})
		member.compactAll()
	}
	ours, _ := s.CompactionHashes(s.ctx)
	theirs, _ := leader.CompactionHashes(s.ctx)
	if !slices.Equal(ours, theirs[1:]) {
		t.Errorf("compaction hashes %v, the leader's %v", ours, theirs)
	}
	if _, err := OpenBoltFile(s.path, BoltOptions{LockWait: time.Millisecond}); !errors.Is(err, ErrFileLocked) {
		t.Errorf("the installed database is not locked: %v", err)
	}
	storetest.WaitUntil(t, "the old handles are released", func() bool { return s.file.OpenViews() == 1 })
	storetest.NoError(t, errors.Join(s.Stop(s.ctx), s.file.Close()))
	storetest.WantList(t, "other files", storetest.FilesBeside(t, s.path))
	openBoltStore(t, s.path, Config{}, nil, nil).mustEqual(leader)
}

func TestInstall_NotifiesInOrder(t *testing.T) {
	said := make(chan string, 8)
	var s *boltStore
	s = newBoltStore(t, Config{Notify: Notify{
		Installed: func(r proto.Revision) { said <- fmt.Sprintf("installed %d at %d", r, s.State().Applied) },
		Applied:   func(i proto.Index) { said <- fmt.Sprintf("applied %d, %s", i, s.FileStatus().StorageVersion) },
		Checkpointed: func(i proto.Index, term proto.Term, conf []byte, m *proto.Membership) {
			said <- fmt.Sprintf("checkpointed %d %d %s %d", i, term, conf, m.ClusterID)
		},
	}})
	s.install(newLeader(t).snapshotFor(s))
	storetest.WantList(t, "notifications", []string{storetest.Receive(t, said), storetest.Receive(t, said),
		storetest.Receive(t, said)},
		"installed 101 at 100", "applied 100, 3.7.0", `checkpointed 100 3 {"voters":[1]} 7`)
}

func TestInstall_WaitsForBatchesThatWaitForCredit(t *testing.T) {
	s, answered := newStage(t), 0
	s.client.installable = true
	s.apply(s.batch(&answered, storetest.PutOf("a", backend.BackendBytesOutstandingMax)))
	s.apply(s.batch(&answered, storetest.PutOf("b", 1)))
	storetest.NoError(t, s.client.Install(&proto.Install{Index: 9}))
	s.run()
	if answered != 1 || slices.Contains(s.said, "install") {
		t.Fatalf("without credit: %q", s.said)
	}
	s.checkpoint(1, 2)
	s.run()
	if answered != 2 || s.said[len(s.said)-1] != "install" {
		t.Fatalf("with credit: %q", s.said)
	}
}

func TestInstall_ReadsWaitWhileTheIndexIsFreed(t *testing.T) {
	s := newStage(t)
	s.client.installable = true
	s.apply(s.batch(new(int), storetest.PutOf("a", 1)))
	storetest.NoError(t, s.client.Install(&proto.Install{Index: 9}))
	s.run()
	if !s.client.ReadsWait() {
		t.Error("probes are not told")
	}
	view := s.client.View()
	defer view.Release()
	if _, _, err := view.Events(NewKeyRange([]byte("a"), nil), 1, 2, 1); !errors.Is(err, ErrViewCutOff) {
		t.Errorf("history: %v", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := s.client.Range(ctx, &pb.RangeRequest{Key: []byte("a")}); !errors.Is(err, context.Canceled) {
		t.Errorf("a read: %v", err)
	}
}

// heldLog hands its first question to the test, and confirms the others.
type heldLog struct {
	asked atomic.Bool
	first chan func(error)
}

func (l *heldLog) ConfirmCommit(_ proto.Index, done func(error)) {
	if l.asked.Swap(true) {
		done(nil)
		return
	}
	l.first <- done
}

func TestInstall_WhileAHashWaitsForTheWAL(t *testing.T) {
	leader, log := newLeader(t), &heldLog{first: make(chan func(error), 1)}
	s := newBoltStore(t, Config{Log: log})
	s.do(storetest.PutOf("old", 1))
	hashed := make(chan HashResult, 1)
	go func() {
		h, _ := s.Hash(s.ctx)
		hashed <- h
	}()
	confirm := storetest.Receive(t, log.first)
	s.install(leader.snapshotFor(s))
	if got, want := storetest.Receive(t, hashed), leader.sum(); got != want {
		t.Errorf("hash %+v, want %+v", got, want)
	}
	confirm(nil)
	s.do(storetest.PutOf("next", 1))
	leader.do(storetest.PutOf("next", 1))
	s.mustEqual(leader)
}

// stallCompaction starts a compaction that stops after its first step.
func stallCompaction(t *testing.T, key string, puts int) (*boltStore, <-chan struct{}) {
	s := newBoltStore(t, Config{CompactionBatch: 2, CompactionPause: time.Hour})
	s.fill(key, puts, 10)
	done := s.do(storetest.CompactAt(s.State().Revision)).Done
	storetest.WaitUntil(t, "the first deletion", func() bool {
		v, err := s.file.View()
		storetest.NoError(t, err)
		defer v.Release()
		_, first, _ := v.ValueSize(proto.BucketKey, schema.AppendVersionKey(nil, proto.Version{Main: 2}))
		_, later, _ := v.ValueSize(proto.BucketKey, schema.AppendVersionKey(nil, proto.Version{Main: 6}))
		return !first && later
	})
	return s, done
}

func TestInstall_DuringACompaction(t *testing.T) {
	leader := newLeader(t)
	s, done := stallCompaction(t, "old", 20)
	s.install(leader.snapshotFor(s))
	s.await(done)
	s.mustEqual(leader)
}

func TestInstall_FinishesTheLeadersCompaction(t *testing.T) {
	leader, _ := stallCompaction(t, "new", 100)
	log := &heldLog{first: make(chan func(error), 1)}
	s := newBoltStore(t, Config{Log: log})
	done := s.do(storetest.PutOf("old", 1), storetest.CompactAt(2)).Done
	confirm := storetest.Receive(t, log.first)
	s.install(leader.snapshotFor(s))
	confirm(nil)
	s.await(done)
	finished := newLeader(t)
	finished.compactAll()
	s.mustEqual(finished)
	if hashes, _ := s.CompactionHashes(s.ctx); len(hashes) != 0 {
		t.Errorf("a resumed compaction stored %v", hashes)
	}
}

// holdJob returns a dispatcher that hands the nth job to the test.
func holdJob(n int32) (actors.Dispatcher, chan func()) {
	var count atomic.Int32
	held := make(chan func(), 1)
	return storetest.Launching(func(job func()) {
		if count.Add(1) == n {
			held <- job
			return
		}
		go job()
	}), held
}

func TestInstall_DuringADefragmentation(t *testing.T) {
	leader := newLeader(t)
	for round := range int32(2) {
		work, held := holdJob(round + 1)
		s := openBoltStore(t, filepath.Join(t.TempDir(), "db"), Config{}, nil, work)
		s.fill("old", 6, 1<<20)
		s.await(s.do(storetest.CompactAt(1)).Done) // commits without a job
		defragmented := make(chan error, 1)
		go func() { defragmented <- s.Defragment(s.ctx) }()
		job, in := storetest.Receive(t, held), leader.snapshotFor(s)
		storetest.NoError(t, s.Install(in))
		for range 2 { // the second backup is certain to reach the backend behind the install
			backup, err := s.Snapshot(s.ctx)
			storetest.NoError(t, err)
			storetest.NoError(t, backup.Close())
		}
		job()
		storetest.NoError(t, storetest.Receive(t, defragmented))
		s.mustEqual(leader)
		storetest.WantList(t, "other files", storetest.FilesBeside(t, s.path))
	}
}

func TestInstall_ARunningCopyFinishesOnTheOldDatabase(t *testing.T) {
	work, held := holdJob(1)
	s := openBoltStore(t, filepath.Join(t.TempDir(), "db"), Config{}, nil, work)
	s.do(storetest.PutOf("old", 1))
	snapshot, err := s.PeerSnapshot(s.ctx)
	storetest.NoError(t, err)
	s.fill("pinned", 4, 1<<20)
	s.compactAll()
	job := storetest.Receive(t, held) // it is copied because nobody reads it, and it has made the database grow
	s.install(newLeader(t).snapshotFor(s))
	job()
	if in := s.save(snapshot); in.Index != 1 {
		t.Errorf("the copy is at index %d", in.Index)
	}
}

// The value's length is its revision, and every snapshot is compacted: an index that met another database would fail.
func TestInstall_UnderConcurrentReadersAndMaintenance(t *testing.T) {
	leader, s := newBoltStore(t, Config{}), newBoltStore(t, Config{})
	advance := func() {
		leader.do(storetest.PutOf("k", int(leader.State().Revision)+1))
		leader.compactAll()
		s.install(leader.snapshotFor(s))
	}
	query := &pb.RangeRequest{Key: []byte("k")}
	check := func(result *proto.Result, err error) error {
		if err != nil {
			return err
		}
		var r pb.RangeResponse
		if storetest.Decode(t, result, &r); len(r.Kvs) != 1 || len(r.Kvs[0].Value) != int(result.Revision) {
			return fmt.Errorf("at revision %d: %v", result.Revision, r.Kvs)
		}
		return nil
	}
	advance()
	old := s.View()
	defer old.Release()
	var stop atomic.Bool
	var users sync.WaitGroup
	defer users.Wait()
	defer stop.Store(true)
	for _, use := range []func() error{
		func() error { return check(s.Range(s.ctx, query)) },
		func() error { return check(old.Range(query)) },
		func() error { return s.Defragment(s.ctx) },
		func() error { _, err := s.CountFrom(query, nil); return err },
		func() error { _, err := s.Keyspace(s.ctx, KeyspaceQuery{}); return err },
		func() error { _, err := s.HashKV(s.ctx, 0); return err },
	} {
		users.Go(func() {
			for ; !stop.Load(); time.Sleep(100 * time.Microsecond) {
				if err := use(); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	for range 20 {
		advance()
		s.mustEqual(leader)
	}
}

func TestInstall_StopInTheMiddle(t *testing.T) {
	leader := newLeader(t)
	for _, closeFirst := range []bool{false, true} { // true: the shutdown has timed out
		reached, resume := make(chan struct{}), make(chan struct{})
		s := openBoltStore(t, filepath.Join(t.TempDir(), "db"), Config{}, func(step CopyStep) error {
			if step == CopyAfterRename {
				close(reached)
				<-resume
			}
			return nil
		}, nil)
		s.do(storetest.PutOf("uncommitted", 1))
		storetest.NoError(t, s.Install(leader.snapshotFor(s)))
		storetest.Receive(t, reached)
		hash := &backend.HashRequest{Reply: actors.NewReply[HashResult]()}
		storetest.NoError(t, s.ref.Tell(actors.Normal, hash))
		storetest.NoError(t, s.ref.Stop(s.ctx))
		if closeFirst {
			storetest.NoError(t, s.file.Close())
		}
		close(resume)
		storetest.NoError(t, errors.Join(s.Stop(s.ctx), s.file.Close()))
		if _, err := hash.Reply.Wait(s.ctx); !errors.Is(err, actors.ErrStopped) {
			t.Errorf("the waiting hash: %v", err)
		}
		openBoltStore(t, s.path, Config{}, nil, nil).mustEqual(leader)
	}
}

func TestInstall_AFailureStopsTheMember(t *testing.T) {
	leader := newLeader(t)
	for want, spoil := range map[string]func(*proto.Install){
		"no such file":          func(in *proto.Install) { storetest.NoError(t, os.Remove(in.Path)) },
		"damaged":               func(in *proto.Install) { storetest.NoError(t, os.Truncate(in.Path, 9000)) },
		"snapshot at index 101": func(in *proto.Install) { in.Index++ },
		syscall.EIO.Error():     func(*proto.Install) {},
	} {
		s := openBoltStore(t, filepath.Join(t.TempDir(), "db"), Config{}, func(CopyStep) error { return syscall.EIO }, nil)
		s.do(storetest.PutOf("old", 1))
		s.sum()
		in := leader.snapshotFor(s)
		spoil(in)
		storetest.NoError(t, s.Install(in))
		if got := storetest.Receive(t, s.fatal); !strings.Contains(got, want) || !strings.Contains(got, in.Path) {
			t.Errorf("stopped with %q, want %q and the path", got, want)
		}
		storetest.NoError(t, s.file.Close())
		if info, err := InspectSnapshot(s.path); err != nil || info.Index != 1 {
			t.Errorf("%s: the old database has %+v, %v", want, info, err)
		}
	}
}
