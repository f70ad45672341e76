package wal

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"path"
	"slices"
	"sync/atomic"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
	protobuf "google.golang.org/protobuf/proto"

	"troupe/proto"
	"troupe/raftactor/disk"
	"troupe/raftactor/disktest"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// history writes a log as raft would, and knows its true content.
type history struct {
	log    *Log
	random *rand.Rand
	// entries has the entry at each index. Those up to installed may have been replaced by a snapshot.
	entries                       map[uint64]*raftpb.Entry
	term, last, commit, installed uint64
}

func newHistory(t testing.TB, d disk.Disk, dir string, seed uint64) *history {
	log, err := Create(d, dir, readMeta)
	must(t, err)
	return &history{log: log, random: rand.New(rand.NewPCG(seed, 5)), entries: map[uint64]*raftpb.Entry{}, term: 1}
}

func smallSegments(seed uint64) *disktest.Disk {
	d := disktest.New(seed)
	d.SetSegmentBytes(sampleSegmentBytes)
	return d
}

func (h *history) append(n int) error {
	var batch []*raftpb.Entry
	for range n {
		h.last++
		h.entries[h.last] = logEntry(h.term, h.last, fmt.Appendf(nil, "%*d", h.random.IntN(200), h.random.Uint32()))
		batch = append(batch, h.entries[h.last])
	}
	return errors.Join(h.log.Append(logState(h.term, 1, h.commit), batch), h.log.Flush())
}

func (h *history) record(index uint64) SnapshotRecord {
	return SnapshotRecord{Index: proto.Index(index), Term: proto.Term(h.entries[index].GetTerm()),
		ConfState: &raftpb.ConfState{Voters: []uint64{1}}}
}

func (h *history) step() error {
	switch n := h.random.IntN(40); {
	case n == 0: // a leader's snapshot, within or beyond the uncommitted entries
		h.term++
		h.commit += 1 + h.random.Uint64N(h.last-h.commit+3)
		h.last, h.installed, h.entries[h.commit] = h.commit, h.commit, logEntry(h.term, h.commit, nil)
		return h.log.AppendSnapshotWithState(h.record(h.commit), logState(h.term, 1, h.commit))
	case n < 3 && h.commit > 0:
		return h.log.AppendSnapshot(h.record(h.commit))
	case n < 10: // a new leader overwrites
		h.term++
		h.last = h.commit + h.random.Uint64N(h.last-h.commit+1)
		return h.append(1 + h.random.IntN(3))
	case n < 22:
		h.commit += h.random.Uint64N(h.last - h.commit + 1)
	}
	return h.append(h.random.IntN(8))
}

// check compares what was read with the truth.
func (h *history) check(after uint64, c Committed) error {
	if uint64(c.PrevTerm) != h.entries[after].GetTerm() || len(c.Entries) == 0 {
		return fmt.Errorf("%d entries after %d of term %d", len(c.Entries), after, c.PrevTerm)
	}
	for i, e := range c.Entries {
		if index := after + 1 + uint64(i); index > h.commit || !protobuf.Equal(e, h.entries[index]) {
			return fmt.Errorf("at %d: got %v, want %v", index, e, h.entries[index])
		}
	}
	return nil
}

func TestReader_ReturnsOnlyWhatWasCommitted(t *testing.T) {
	refused := 0
	for seed := range uint64(60) {
		h := newHistory(t, smallSegments(seed), readDir, seed)
		r, after := NewReader(h.log), uint64(0)
		for range 200 {
			if must(t, h.step()); h.commit < 2 {
				continue
			}
			if after == 0 || after >= h.commit || h.random.IntN(8) == 0 {
				after = h.commit - 1 - h.random.Uint64N(min(h.commit-1, 30))
			}
			c, err := r.Read(proto.Index(after), proto.Index(h.commit), 1+h.random.Uint64N(600))
			if errors.Is(err, ErrNotRetained) && after < h.installed {
				refused, after = refused+1, 0
				continue
			}
			if err := errors.Join(err, h.check(after, c)); err != nil {
				t.Fatalf("seed %d: %v", seed, err)
			}
			after += uint64(len(c.Entries))
		}
	}
	if refused == 0 {
		t.Error("no read met a leader's snapshot")
	}
}

// overwrittenLog has 12 committed entries in several segments. Entries 4 to 8 replace those of an earlier term.
func overwrittenLog(t *testing.T) (*history, *disktest.Disk) {
	d := smallSegments(1)
	h := newHistory(t, d, readDir, 1)
	must(t, h.append(8))
	h.term, h.last, h.commit = 2, 3, 3
	must(t, h.append(9))
	h.commit = h.last
	must(t, errors.Join(h.append(0), h.log.Sync()))
	return h, d
}

func TestReader_NeverReturnsDamagedData(t *testing.T) {
	h, d := overwrittenLog(t)
	for _, s := range h.log.segments {
		name, failed := path.Join(readDir, s.name()), 0
		content, err := d.ReadFile(name)
		must(t, err)
		for bit := 0; bit < 8*len(content); bit += int(bitStride()) {
			damaged := bytes.Clone(content)
			damaged[bit/8] ^= 1 << (bit % 8)
			must(t, d.WriteFile(name, damaged))
			if c, err := NewReader(h.log).Read(1, 12, 1<<20); err != nil {
				failed++
			} else if err := h.check(1, c); err != nil {
				t.Fatalf("bit %d of %s: %v", bit, name, err)
			}
		}
		for _, size := range []int{0, 8, 64} {
			must(t, d.WriteFile(name, content[:size]))
			if _, err := NewReader(h.log).Read(1, 12, 1<<20); err == nil || failed == 0 {
				t.Fatalf("%s cut to %d bytes: %v; %d flipped bits were noticed", name, size, err, failed)
			}
		}
		must(t, d.Remove(name))
		if _, err := NewReader(h.log).Read(1, 12, 1<<20); !errors.Is(err, ErrNotRetained) {
			t.Fatalf("without %s: %v", name, err)
		}
		must(t, d.WriteFile(name, content))
	}
}

// countingDisk has small segments, and counts the bytes read from each file.
type countingDisk struct {
	disk.Disk
	read map[string]int
}

type countingFile struct {
	disk.File
	d    countingDisk
	name string
}

func (countingDisk) SegmentBytes() int64 { return sampleSegmentBytes }

func (d countingDisk) Open(name string) (disk.File, error) {
	f, err := d.Disk.Open(name)
	return countingFile{f, d, path.Base(name)}, err
}

func (f countingFile) ReadAt(p []byte, offset int64) (int, error) {
	f.d.read[f.name] += len(p)
	return f.File.ReadAt(p, offset)
}

func TestReader_ReadsWhileTheLogIsWrittenAndCut(t *testing.T) {
	h := newHistory(t, countingDisk{disktest.New(1), map[string]int{}}, readDir, 1)
	r := NewReader(h.log)
	const total = 600
	var commit atomic.Uint64
	progress, failure := make(chan struct{}, total), make(chan error, 1)
	go func() {
		defer close(progress)
		var err error
		for err == nil && h.commit < total {
			h.commit = h.last
			err = h.append(3)
			commit.Store(h.commit)
			progress <- struct{}{}
		}
		failure <- err
	}()
	var all []*raftpb.Entry
	for range progress {
		if after, through := uint64(len(all)+1), commit.Load(); through > after {
			c, err := r.Read(proto.Index(after), proto.Index(through), 1<<20)
			must(t, err)
			all = append(all, c.Entries...)
		}
	}
	if must(t, errors.Join(<-failure, h.check(1, Committed{PrevTerm: 1, Entries: all}))); len(all) != total-1 {
		t.Errorf("%d entries were read", len(all))
	}
}

// cutFile is truncated between a reader's Size and its ReadAt.
type cutFile struct {
	disk.File
	stale *bool
}

func (f cutFile) Size() (int64, error) {
	size, err := f.File.Size()
	if *f.stale = !*f.stale; *f.stale {
		size += 100
	}
	return size, err
}

type cutDisk struct{ disk.Disk }

func (d cutDisk) Open(name string) (disk.File, error) {
	f, err := d.Disk.Open(name)
	return cutFile{f, new(bool)}, err
}

func TestReader_SurvivesTheTruncationOfACut(t *testing.T) {
	h, d := overwrittenLog(t)
	r := NewReader(h.log)
	r.disk = cutDisk{d}
	c, err := r.Read(1, 12, 1<<20)
	must(t, errors.Join(err, h.check(1, c)))
}

func TestOpen_SkipsRetainedSegments(t *testing.T) {
	for _, afterSnapshot := range []int{1, 15} {
		d := countingDisk{disktest.New(1), map[string]int{}}
		h := newHistory(t, d, readDir, 1)
		grow := func(batches int) {
			for range batches {
				h.commit = h.last
				must(t, h.append(5))
			}
		}
		grow(40)
		start := h.commit
		must(t, h.log.AppendSnapshot(h.record(start)))
		grow(afterSnapshot)
		segments, needed := slices.Clone(h.log.segments), max(openSegmentsMin, h.log.SegmentsFrom(proto.Index(start)))
		must(t, errors.Join(h.log.Close(), d.Remove(path.Join(readDir, segments[2].name()))))

		log, r, err := Open(d, readDir, Options{Applied: proto.Index(start)})
		must(t, err)
		if len(d.read) != needed || uint64(r.Start.Index) != start || uint64(r.Last()) != h.last {
			t.Errorf("read %d segments of %d, want %d; the log has %d to %d", len(d.read), len(segments), needed,
				r.Start.Index, r.Last())
		}
		old := uint64(segments[4].first)
		c, err := NewReader(log).Read(proto.Index(old), log.Commit(), 1<<20)
		must(t, errors.Join(err, h.check(old, c)))

		// Neither the gap nor a segment that somebody else deletes stops the purge.
		must(t, errors.Join(d.Remove(path.Join(readDir, segments[5].name())), log.Purge(0)))
		if left, err := listAllSegments(d, readDir); err != nil || len(left) != len(log.segments) {
			t.Errorf("%d segments are left, %d are needed (%v)", len(left), len(log.segments), err)
		}
	}
}

func BenchmarkReader(b *testing.B) {
	const entries, size = 20_000, 3000
	log, err := Create(disk.OS(), b.TempDir()+"/wal", readMeta)
	must(b, err)
	for i := uint64(1); i <= entries; i++ {
		must(b, log.Append(logState(1, 1, i), []*raftpb.Entry{logEntry(1, i, make([]byte, size))}))
	}
	must(b, log.Close())
	b.SetBytes(entries * size)
	b.ReportAllocs()
	for b.Loop() {
		for r, after := NewReader(log), proto.Index(1); after < entries; {
			c, err := r.Read(after, entries, 1<<20)
			must(b, err)
			after += proto.Index(len(c.Entries))
		}
	}
}

// largeLog has 100 committed entries of 100 kB, in segments of 4 MB.
func largeLog(t *testing.T) *Reader {
	d := disktest.New(1)
	d.SetSegmentBytes(4e6)
	h := newHistory(t, d, readDir, 1)
	for i := range uint64(100) {
		must(t, h.log.Append(logState(1, 1, i+1), []*raftpb.Entry{logEntry(1, i+1, make([]byte, 1e5))}))
	}
	must(t, h.log.Flush())
	return NewReader(h.log)
}

func TestReader_RepeatsAReadWithoutScanningAgain(t *testing.T) {
	r := largeLog(t)
	var cost [2]int
	for i, d := 0, r.disk; i < len(cost); i++ {
		read := map[string]int{}
		r.disk = countingDisk{d, read}
		c, err := r.Read(35, 100, 1)
		if must(t, err); c.Entries[0].GetIndex() != 36 || c.PrevTerm != 1 {
			t.Fatalf("read entry %d after term %d", c.Entries[0].GetIndex(), c.PrevTerm)
		}
		for _, bytes := range read {
			cost[i] += bytes
		}
	}
	if cost[1] == 0 || cost[1] > cost[0]/2 {
		t.Errorf("the first read took %d bytes, and the same again %d", cost[0], cost[1])
	}
}

func TestReader_MeasuresABacklogWithinSegments(t *testing.T) {
	r := largeLog(t)
	for _, span := range [][2]proto.Index{{3, 4}, {10, 30}, {35, 45}, {1, 100}} {
		got, err := r.BytesBetween(span[0], span[1])
		if want := float64(span[1]-span[0]) * 1e5; err != nil || float64(got) < 0.85*want || float64(got) > 1.15*want {
			t.Errorf("%v: %d bytes, want about %.0f: %v", span, got, want, err)
		}
	}
}

func TestOpen_KeepsTheEntriesBeforeASnapshotRecordThatNeverBecameValid(t *testing.T) {
	h, d := overwrittenLog(t)
	h.entries[50] = logEntry(h.term, 50, nil)
	must(t, errors.Join(h.log.AppendSnapshot(h.record(50)), h.log.Close()))
	log, r, err := Open(d, readDir, Options{Applied: 12})
	must(t, err)
	must(t, log.Close())
	if r.Start.Index != 0 || len(r.Entries) != 12 {
		t.Errorf("the log starts at %d with %d entries, want all 12", r.Start.Index, len(r.Entries))
	}
}
