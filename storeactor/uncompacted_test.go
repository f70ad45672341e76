package storeactor

import (
	"testing"

	"troupe/proto"
	"troupe/storeactor/internal/storetest"
)

// The view has what the database held and what the compaction's own turn wrote, also after the deletions.
func TestNotify_CompactingKeepsTheRemovedHistory(t *testing.T) {
	const stored, sameTurn = 10, 3
	views := make(chan *View, 2)
	var s *boltStore
	s = newBoltStore(t, Config{Notify: Notify{Compacting: func(revision proto.Revision, before *View) {
		if published := s.State().Compacted; published >= revision {
			t.Errorf("the compaction at %d is announced after %d was published", revision, published)
		}
		views <- before
	}}})
	s.compactAll()
	storetest.Receive(t, views).Release()
	s.fill("k", stored, 100)
	s.sum() // waits for a commit

	last := s.State().Revision + sameTurn
	batch := new(proto.Batch)
	for i := range sameTurn + 2 {
		s.index++
		command := proto.Command{Index: s.index, Term: 3, Request: storetest.PutOf("k", 100)}
		if i >= sameTurn {
			command.Request = storetest.CompactAt(last - 2 + proto.Revision(i-sameTurn))
		}
		batch.Commands = append(batch.Commands, command)
	}
	storetest.NoError(t, s.Apply(batch))
	before := storetest.Receive(t, views)
	defer before.Release()
	s.await(s.do(storetest.CompactAt(last)).Done)
	storetest.Receive(t, views).Release()

	events, _, err := before.Events(NewKeyRange([]byte("k"), nil), 2, last, 1<<20)
	if err != nil || len(events) != stored+sameTurn {
		t.Fatalf("%d events, error %v", len(events), err)
	}
	if _, ok := before.Value(events[1].Previous); !ok {
		t.Error("a previous value is gone")
	}
}
