package storeactor

import (
	"errors"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/proto"
	"troupe/storeactor/internal/storetest"
)

func TestDefragment_FreesWhatTheCompactionsBeforeItDelete(t *testing.T) {
	s := newBoltStore(t, Config{CompactionBatch: 2, CompactionPause: time.Hour})
	s.fill("k", 60, 30_000)
	s.sum()
	s.do(storetest.CompactAt(10), storetest.CompactAt(20), storetest.CompactAt(s.State().Revision))
	storetest.NoError(t, s.Defragment(s.ctx))
	if size := s.Sizes().Total; size > 300_000 {
		t.Errorf("one value of 30 kB takes %d bytes", size)
	}
}

func TestDefragment_EndsALongPauseOfTheCompaction(t *testing.T) {
	s, done := stallCompaction(t, "k", 20)
	storetest.NoError(t, s.Defragment(s.ctx))
	s.await(done)
}

// fullLog confirms no checkpoint.
type fullLog struct{}

func (fullLog) ConfirmCommit(_ proto.Index, done func(error)) { done(errors.New("the WAL is full")) }

func TestDefragment_DoesNotWaitForACompactionThatCannotCommit(t *testing.T) {
	s := newBoltStore(t, Config{Log: fullLog{}})
	s.do(storetest.PutOf("k", 1), storetest.PutOf("k", 1), storetest.CompactAt(3))
	storetest.NoError(t, s.Defragment(s.ctx))
}

func TestRevisionChecksum_IdentifiesPutsAndDeletions(t *testing.T) {
	s := newBoltStore(t, Config{})
	s.do(storetest.PutOf("k", 1), &pb.InternalRaftRequest{DeleteRange: &pb.DeleteRangeRequest{Key: []byte("k")}})
	inMemory, _ := s.revisionChecksum(2)
	s.sum()
	// The hash can be answered before the store has heard of the checkpoint.
	storetest.WaitUntil(t, "the checkpoint is published", func() bool { return s.State().Unwritten == 0 })
	if stored, found := s.revisionChecksum(2); !found || stored != inMemory {
		t.Errorf("the put has %x in memory and %x in the database", inMemory, stored)
	}
	if deletion, found := s.revisionChecksum(3); !found || deletion == inMemory {
		t.Errorf("the deletion has %x, and found is %v", deletion, found)
	}
	if _, found := s.revisionChecksum(4); found {
		t.Error("a future revision was found")
	}
}
