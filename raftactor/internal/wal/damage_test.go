package wal

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"path"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
	"troupe/raftactor/disktest"
)

// syncedLog is a killed member's log of several segments, with a snapshot at index 30 and 45 synced entries.
func syncedLog(t *testing.T, record bool) (h *history, d *disktest.Disk, names []string) {
	d = smallSegments(1)
	h = newHistory(t, d, readDir, 1)
	if record {
		must(t, h.log.RecordSyncs())
	}
	h.term = 2
	for h.last < 45 {
		h.commit = h.last
		must(t, errors.Join(h.append(1), h.log.Sync()))
		if h.commit == 30 {
			must(t, h.log.AppendSnapshot(h.record(30)))
		}
	}
	for _, s := range h.log.segments {
		names = append(names, path.Join(readDir, s.name()))
	}
	d.Kill()
	return h, d, names
}

func change(t *testing.T, d *disktest.Disk, name string, edit func([]byte) []byte) {
	content, err := d.ReadFile(name)
	must(t, err)
	must(t, d.WriteFile(name, edit(bytes.Clone(content))))
}

var foreign = bytes.Repeat([]byte("text of a deleted file\n"), 100)

// faults damage a file from an offset on.
var faults = map[string]func(b []byte, at int) []byte{
	"bit":       func(b []byte, at int) []byte { b[at] ^= 1 << (at % 7); return b },
	"sector":    func(b []byte, at int) []byte { clear(b[at&^511 : min(len(b), at&^511+512)]); return b },
	"zeros":     func(b []byte, at int) []byte { clear(b[at:]); return b },
	"foreign":   func(b []byte, at int) []byte { copy(b[at:], foreign); return b },
	"truncated": func(b []byte, at int) []byte { return b[:at] },
}

// eachFault damages one place of a segment at a time, and calls check.
func eachFault(t *testing.T, d *disktest.Disk, name string, stride int, check func(kind string, at int)) {
	sound, err := d.ReadFile(name)
	must(t, err)
	sound = bytes.Clone(sound)
	for kind, fault := range faults {
		for at := 0; at < len(sound); at += stride {
			must(t, d.WriteFile(name, fault(bytes.Clone(sound), at)))
			check(kind, at)
		}
	}
	must(t, d.WriteFile(name, sound))
}

func TestDamage_NeverCostsASyncedEntrySilently(t *testing.T) {
	h, d, names := syncedLog(t, true)
	obsolete := segmentFor(h.log.segments, 30)
	for i, name := range names {
		eachFault(t, d, name, 19, func(kind string, at int) {
			r, err := Inspect(d, readDir, 30)
			if errors.Is(err, ErrDamaged) && i >= obsolete {
				return
			}
			if err != nil || r.Last() != 45 || h.check(30, Committed{PrevTerm: 2, Entries: r.Entries[:14]}) != nil {
				t.Fatalf("%s at %d of %s: %+v, %v", kind, at, name, r, err)
			}
		})
	}
	must(t, errors.Join(d.Remove(names[len(names)-1]), d.Remove(names[len(names)-2])))
	if _, _, err := Open(d, readDir, Options{Applied: 30}); !errors.Is(err, ErrDamaged) {
		t.Errorf("without the newest segments: %v", err)
	}
}

func TestDamage_ThatCostsNothingDoesNotStopAStart(t *testing.T) {
	for _, record := range []bool{false, true} {
		for _, kind := range []string{"foreign bytes", "bit", "obsolete segment", "next segment", "sync point"} {
			h, d, names := syncedLog(t, record)
			last := names[len(names)-1]
			switch kind {
			case "foreign bytes":
				change(t, d, last, func(b []byte) []byte { return append(b[:h.log.offset], foreign...) })
			case "bit":
				change(t, d, last, func(b []byte) []byte { return faults["bit"](b, int(h.log.offset)+9) })
			case "obsolete segment":
				must(t, d.WriteFile(names[segmentFor(h.log.segments, 30)-1], nil))
			case "next segment":
				next := segment{number: uint64(len(names)), first: 99}
				must(t, d.WriteFile(path.Join(readDir, next.name()), nil))
			case "sync point":
				must(t, d.WriteFile(path.Join(readDir, SyncPointFile), foreign))
			}
			for range 2 {
				log, r, err := Open(d, readDir, Options{Applied: 30})
				if err != nil || uint64(r.Last()) != h.last {
					t.Fatalf("%s: %+v, %v", kind, r, err)
				}
				h.log = log
				must(t, errors.Join(h.append(20), log.Close()))
			}
		}
	}
}

func TestDamage_AnEmptiedNewestSegmentIsRefusedWithoutASyncPoint(t *testing.T) {
	_, d, names := syncedLog(t, false)
	must(t, d.WriteFile(names[len(names)-1], nil))
	if _, _, err := Open(d, readDir, Options{Applied: 30}); !errors.Is(err, ErrDamaged) {
		t.Error(err)
	}
}

func TestSyncPoint_RaisesNoAlarmAfterPowerCuts(t *testing.T) {
	for seed := range uint64(300) {
		d := smallSegments(seed)
		h := newHistory(t, d, readDir, seed)
		random := rand.New(rand.NewPCG(seed, 1))
		for range 4 {
			d.StopAt(1 + random.IntN(120))
			if random.IntN(4) > 0 { // otherwise a program runs that does not know the file
				_ = h.log.RecordSyncs()
			}
			for i := 0; i < 200 && h.step() == nil; i++ {
				if random.IntN(2) == 0 {
					_ = h.log.Sync() // the next step fails too
				}
			}
			d.Crash(random.Uint64())
			log, r, err := Open(d, readDir, Options{})
			if err != nil {
				t.Fatalf("seed %d: %v", seed, err)
			}
			h.log = log
			h.last = uint64(r.Last())
			h.commit = r.HardState.GetCommit()
			for _, e := range r.Entries {
				h.entries[e.GetIndex()] = e
			}
		}
	}
}

func TestSyncPoint_OfAnEarlierLogDoesNotCount(t *testing.T) {
	h, d, names := syncedLog(t, true)
	for _, name := range names {
		must(t, d.Remove(name))
	}
	h.entries[1] = logEntry(1, 1, nil)
	must(t, CreateRestored(d, readDir, readMeta, []*raftpb.Entry{h.entries[1]}, logState(1, 1, 1), h.record(1)))
	_, err := Inspect(d, readDir, 1)
	must(t, err)
}

func TestAbandon_FreesReadersAndTheNextStartFromADamagedSegment(t *testing.T) {
	d := disktest.New(1)
	d.SetSegmentBytes(1 << 16)
	h := newHistory(t, d, readDir, 1)
	commit := func() {
		h.commit = h.last + 5
		must(t, h.append(5))
	}
	commit()
	_, err := h.log.tail().file.WriteAt(foreign[:16], 200)
	must(t, err)
	_, err = NewReader(h.log).Read(4, 5, 1)
	damage, ok := errors.AsType[*LogDamage](err)
	if !ok || !h.log.Abandon(damage) || h.log.Abandon(damage) || !h.log.WantsSpare() {
		t.Fatal(err)
	}
	commit()
	commit()
	c, err := NewReader(h.log).Read(12, 15, 1<<20)
	must(t, errors.Join(err, h.check(12, c)))
	if space := h.log.Space(); !space.Damaged || space.ReleaseAt != 11 {
		t.Fatalf("%+v", space)
	}
	must(t, errors.Join(h.log.AppendSnapshot(h.record(11)), h.log.Release(11), h.log.Close()))
	_, r, err := Open(d, readDir, Options{Applied: 11})
	if err != nil || r.Last() != 15 || len(r.Harmless) != 1 || h.log.Space().Damaged {
		t.Fatalf("%+v, %v", r, err)
	}
}

func TestSalvage_ReturnsTrueEntriesAndKnowsWhatIsMissing(t *testing.T) {
	h, d, names := syncedLog(t, true)
	const after = 35
	for i, name := range names {
		eachFault(t, d, name, 19, func(kind string, at int) {
			s, err := Salvage(d, readDir, after)
			must(t, err)
			if len(s.Entries) > 0 {
				must(t, h.check(after, Committed{PrevTerm: 2, Entries: s.Entries[:min(len(s.Entries), 9)]}))
			}
			whole := after+proto.Index(len(s.Entries)) == 45
			if s.Meta != readMeta || s.Last != 45 && !s.EndLost || !whole && i < segmentFor(h.log.segments, after) {
				t.Fatalf("%s at %d of %s: %+v", kind, at, name, s)
			}
		})
	}
}
