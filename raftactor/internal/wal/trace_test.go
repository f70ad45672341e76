package wal

import (
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
)

func TestTrace_TellsALeadersSnapshotFromALocalOne(t *testing.T) {
	installs := 0
	for seed := range uint64(40) {
		d := smallSegments(seed)
		h := newHistory(t, d, readDir, seed)
		for range 40 {
			must(t, h.step())
		}
		must(t, h.log.Sync())
		var visited uint64
		traced, err := Trace(d, readDir, func(e *raftpb.Entry) { visited = e.GetIndex() })
		want := Traced{Installed: proto.Index(h.installed), Last: proto.Index(h.last)}
		if err != nil || traced != want || h.last > h.installed && visited != h.last {
			t.Fatalf("seed %d: got %+v after entry %d, want %+v: %v", seed, traced, visited, want, err)
		}
		if h.installed > 0 {
			installs++
		}
	}
	if installs == 0 || installs == 40 {
		t.Errorf("%d of 40 logs have a leader's snapshot", installs)
	}
}

func TestTrace_ReportsPurgedSegmentsAndTheLastWriter(t *testing.T) {
	d := smallSegments(1)
	h := newHistory(t, d, readDir, 1)
	must(t, h.log.RecordSyncs())
	for range 30 {
		h.commit = h.last
		must(t, h.append(2))
	}
	must(t, h.log.AppendSnapshot(h.record(h.commit)))
	must(t, h.log.Release(proto.Index(h.commit)))
	must(t, h.log.Purge(2))
	traced, err := Trace(d, readDir, func(*raftpb.Entry) {})
	if err != nil || traced.Purged == 0 || traced.Installed != 0 || !traced.IdentitiesNoted {
		t.Errorf("got %+v: %v", traced, err)
	}
	change(t, d, readDir+"/"+SyncPointFile, func(b []byte) []byte { return b[:syncPointBytes] }) // as 0.5.0 writes it
	if traced, err = Trace(d, readDir, func(*raftpb.Entry) {}); err != nil || traced.IdentitiesNoted {
		t.Errorf("after 0.5.0: %+v: %v", traced, err)
	}
}
