package wal

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"path"
	"strings"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/raftactor/disk"
	"troupe/raftactor/disktest"
)

// spareLog makes a log whose spares come from the test.
func spareLog(t *testing.T, segment int64) (*disktest.Disk, *Log) {
	t.Helper()
	d := disktest.New(1)
	d.SetSegmentBytes(segment)
	log, err := Create(d, readDir, readMeta)
	if err != nil {
		t.Fatal(err)
	}
	log.supplied = true
	return d, log
}

// supplySpare gives the log its next segment.
func supplySpare(t *testing.T, d *disktest.Disk, log *Log) {
	t.Helper()
	file, err := PrepareSegment(d, log.SparePath(), log.segmentBytes)
	if err != nil {
		t.Fatal(err)
	}
	log.SetSpare(file)
}

// What Space promises is kept on a disk without a free byte, however the bytes are cut into appends and entries, to the
// last one. Only what is longer than promised may fail.
func TestSpace_WhatItPromisesFitsOnAFullDisk(t *testing.T) {
	seeds := uint64(2000)
	if testing.Short() {
		seeds = 200
	}
	for seed := range seeds {
		random := rand.New(rand.NewPCG(seed, 3))
		d, log := spareLog(t, 4096<<random.IntN(3))
		index := uint64(0)
		write := func(size, entries int, state bool) {
			var batch []*raftpb.Entry
			for range entries {
				index++
				batch = append(batch, logEntry(1, index, bytes.Repeat([]byte{1}, size)))
			}
			var hs *raftpb.HardState
			if state {
				hs = logState(1<<63, 1<<63, index)
			}
			err := log.Append(hs, batch)
			if err == nil {
				err = log.Sync()
			}
			if err != nil {
				t.Fatalf("seed %d: %v", seed, err)
			}
		}
		write(random.IntN(2000), 1, random.IntN(2) == 0)
		if random.IntN(3) > 0 {
			supplySpare(t, d, log)
		}
		d.SetSpace(0)
		for left := log.Space().Free; ; {
			size, entries, state := random.IntN(int(left)+1), random.IntN(3), random.IntN(2) == 0
			cost := int64(entries*(size+EntryOverheadBytes)) + EntryOverheadBytes
			if cost > left {
				if left < 4*EntryOverheadBytes && random.IntN(8) == 0 {
					break
				}
				continue
			}
			write(size, entries, state)
			left -= cost
			if now := log.Space().Free; now < left {
				t.Fatalf("seed %d: %d bytes were left, %d are", seed, left, now)
			}
		}
		if err := log.Close(); err != nil {
			t.Fatal(err)
		}
		_, r, err := Open(d, readDir, Options{})
		if err != nil || uint64(r.Last()) != index {
			t.Fatalf("seed %d: reopened to %d of %d, %v", seed, r.Last(), index, err)
		}
	}
}

// A start on a full disk gives a copied segment only part of its space. An entry that needs more goes to the spare.
func TestSpace_AnEmptySegmentThatLacksItsSpaceIsCut(t *testing.T) {
	const segment = 64 << 10
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	d, log := spareLog(t, segment)
	name := path.Join(readDir, log.tail().name())
	d.Kill()
	content, err := d.ReadFile(name)
	must(err)
	must(d.WriteFile(name, content[:log.offset]))
	d.SetSpace(segment / 8)
	log, _, err = Open(d, readDir, Options{})
	must(err)
	log.UseSpares(true)
	d.SetSpace(-1)
	supplySpare(t, d, log)

	d.SetSpace(0)
	must(log.Append(logState(1, 1, 1), []*raftpb.Entry{logEntry(1, 1, bytes.Repeat([]byte{1}, segment/4))}))
	must(log.Sync())
	must(log.Close())
	_, r, err := Open(d, readDir, Options{})
	must(err)
	if r.Last() != 1 {
		t.Errorf("reopened to entry %d, want 1", r.Last())
	}
}

// The bound that an entry counts as is not less than what its record takes.
func TestEntryBytes_IsNotLessThanTheFrame(t *testing.T) {
	for _, size := range []int{0, 1, 7, 127, 128, 1 << 14, 1 << 21, 1 << 22} {
		var e recordEncoder
		e.crc = 1<<32 - 1
		entry := &raftpb.Entry{
			Type: raftpb.EntryConfChange.Enum(), Term: new(uint64(1<<64 - 1)), Index: new(uint64(1<<64 - 1)),
			Data: make([]byte, size),
		}
		e.entry(entry)
		if got := uint64(len(e.buf)); got > EntryBytes(entry) {
			t.Errorf("%d bytes of data take %d, counted as %d", size, got, EntryBytes(entry))
		}
	}
	var e recordEncoder
	e.hardState(1<<64-1, 1<<64-1, 1<<64-1)
	if len(e.buf) > EntryOverheadBytes {
		t.Errorf("a hard state takes %d bytes", len(e.buf))
	}
}

func TestLog_HeadIsWithinItsBound(t *testing.T) {
	d, log := spareLog(t, segmentBytes)
	log.meta = LogMeta{Member: 1<<64 - 1, Cluster: 1<<64 - 1}.encode()
	log.encoder.crc = 1<<32 - 1
	if err := log.Append(logState(1<<64-1, 1<<64-1, 0), nil); err != nil {
		t.Fatal(err)
	}
	if err := log.Sync(); err != nil {
		t.Fatal(err)
	}
	supplySpare(t, d, log)
	if err := log.cut(); err != nil {
		t.Fatal(err)
	}
	if log.offset > segmentHeadBytesMax {
		t.Errorf("the head takes %d bytes", log.offset)
	}
}

// At most one spare is made, and one that a start does not need is gone after it.
func TestLog_SparesDoNotPileUp(t *testing.T) {
	d, log := spareLog(t, 4096)
	if log.WantsSpare() {
		t.Error("a fresh segment asks for the next one")
	}
	if err := log.Append(nil, []*raftpb.Entry{logEntry(1, 1, make([]byte, 1500))}); err != nil {
		t.Fatal(err)
	}
	if err := log.Sync(); err != nil {
		t.Fatal(err)
	}
	if !log.WantsSpare() {
		t.Error("no spare is wanted a third into the segment")
	}
	supplySpare(t, d, log)
	if log.WantsSpare() {
		t.Error("a second spare is wanted")
	}
	d.Kill()
	log, _, err := Open(d, readDir, Options{})
	if err != nil {
		t.Fatal(err)
	}
	if names, _ := d.List(readDir); len(names) != 1 {
		t.Errorf("after a kill and a start there are %v", names)
	}
	supplySpare(t, d, log)
	if err := log.Close(); err != nil {
		t.Fatal(err)
	}
	if names, _ := d.List(readDir); len(names) != 2 {
		t.Errorf("after a clean stop there are %v", names)
	}
}

// A start needs no space while the last segment has its own; without any it is refused in words that say what to do.
func TestLog_StartsOnAFullDiskIfTheLastSegmentHasRoom(t *testing.T) {
	for _, test := range []struct {
		name     string
		cut      bool
		space    int64
		refused  bool
		reserved int64
	}{
		{name: "the segment has its space", space: 0, reserved: 64 << 10},
		{name: "it was cut off, and there is some", cut: true, space: 8 << 10, reserved: 4 << 10},
		{name: "it was cut off, and there is none", cut: true, space: 1 << 10, refused: true},
	} {
		t.Run(test.name, func(t *testing.T) {
			d, log := spareLog(t, 64<<10)
			end := log.offset
			name := path.Join(readDir, log.tail().name())
			d.Kill()
			if test.cut {
				content, err := d.ReadFile(name)
				if err != nil {
					t.Fatal(err)
				}
				if err := d.WriteFile(name, content[:end]); err != nil {
					t.Fatal(err)
				}
			}
			d.SetSpace(test.space)
			log, _, err := Open(d, readDir, Options{})
			if test.refused {
				if !errors.Is(err, ErrNoSpace) || !disk.Full(err) || !strings.Contains(err.Error(), readDir) {
					t.Errorf("got %v", err)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			if log.reserved < test.reserved {
				t.Errorf("%d bytes are reserved", log.reserved)
			}
		})
	}
}

// A log with a spare fills its segment to the end. Whatever happens to the files then, each start finds a reserve.
func TestLog_KeepsItsReserveAcrossRestartsOnAFullDisk(t *testing.T) {
	const segment = 64 << 10
	const reserve = segment / logReservePart
	for name, test := range map[string]struct {
		end         func(*disktest.Disk, *Log) error
		space, free int64
	}{
		"a stop": {func(_ *disktest.Disk, l *Log) error { return l.Close() }, 0, segment - segmentHeadBytesMax},
		"a kill": {func(*disktest.Disk, *Log) error { return nil }, 0, segment - segmentHeadBytesMax},
		"a kill early in a cut": {func(_ *disktest.Disk, l *Log) error { return l.tail().file.Truncate(l.offset) },
			0, segment - segmentHeadBytesMax},
		"a spare that is not blank": {func(_ *disktest.Disk, l *Log) error {
			_, err := l.spare.WriteAt([]byte{1}, segment-1)
			return err
		}, 0, reserve},
		"a stop that deletes the spare": {func(d *disktest.Disk, l *Log) error {
			return errors.Join(l.Close(), d.RemoveAll(l.SparePath()))
		}, 2 * reserve, reserve},
	} {
		t.Run(name, func(t *testing.T) {
			must := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			d, log := spareLog(t, segment)
			write := func(size int) {
				index := uint64(log.Last() + 1)
				must(log.Append(logState(1, 1, index), []*raftpb.Entry{logEntry(1, index, bytes.Repeat([]byte{1}, size))}))
				must(log.Sync())
			}
			supplySpare(t, d, log)
			write(segment - reserve/8)
			must(test.end(d, log))
			d.Kill()
			d.SetSpace(test.space)
			log, _, err := Open(d, readDir, Options{})
			must(err)
			if free := log.Space().Free; free != test.free {
				t.Fatalf("%d bytes are free, want %d", free, test.free)
			}
			log.UseSpares(true)
			d.SetSpace(0)
			write(reserve / 4)
			must(log.Close())
			log, _, err = Open(d, readDir, Options{})
			must(err)
			if log.Last() != 2 || log.Space().Free < reserve/2 {
				t.Errorf("the second start finds %d entries and %d free bytes", log.Last(), log.Space().Free)
			}
		})
	}
}
