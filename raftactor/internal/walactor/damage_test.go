package walactor

import (
	"context"
	"errors"
	"path"
	"testing"

	"troupe/proto"
	"troupe/raftactor/internal/wal"
)

func TestTail_GetsPastDamageInTheSegmentBeingWritten(t *testing.T) {
	w := newHandWAL(t, 1<<16)
	log := w.actor.cfg.Log
	log.UseSpares(false)
	var found []proto.Finding
	w.actor.cfg.Found = func(f proto.Finding) { found = append(found, f) }
	tail := NewTail(log, func(context.Context, proto.Index) error { return nil }, func(m Message) error {
		w.turn(m)
		return nil
	})
	writeAndRead := func() error {
		for range 4 {
			w.write(100)
		}
		_, err := tail.Read(t.Context(), proto.Index(w.seq-1), proto.Index(w.seq))
		return err
	}
	for range 5 {
		w.write(10)
	}
	w.write(2000)
	file, err := w.disk.Open(path.Join(log.Dir(), "0000000000000000-0000000000000000.wal"))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := file.WriteAt([]byte("damage"), 1500); err != nil {
		t.Fatal(err)
	}
	if err := writeAndRead(); !errors.Is(err, wal.ErrNotRetained) || !w.actor.told.Damaged {
		t.Fatalf("read %v, and raft was told %+v", err, w.actor.told)
	}
	if err := writeAndRead(); err != nil {
		t.Fatal(err)
	}
	after := proto.Index(1)
	for range 10 {
		entries, _ := tail.Read(t.Context(), after, proto.Index(w.seq))
		after += proto.Index(len(entries))
	}
	if after != 5 {
		t.Errorf("read up to entry %d of the 5 before the damage", after)
	}
	if len(found) != 1 || found[0].Kind != proto.SegmentDamaged || path.Dir(found[0].File) != log.Dir() {
		t.Errorf("the findings are %+v", found)
	}
	w.snapshot()
	if w.actor.told.Damaged {
		t.Error("the snapshot has not released the segment")
	}
}
