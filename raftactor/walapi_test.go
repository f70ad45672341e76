package raftactor

import (
	"errors"
	"path"
	"slices"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/raftactor/disktest"
)

var readMeta = LogMeta{Member: 0x8211f1d0f64f3269, Cluster: 0xef37ad9dc622a7c4}

// spareLog makes a log whose spares come from the test.
func spareLog(t *testing.T, segment int64) (*disktest.Disk, *Log) {
	t.Helper()
	d := disktest.New(1)
	d.SetSegmentBytes(segment)
	log, err := CreateLog(d, crashWALDir, readMeta)
	if err != nil {
		t.Fatal(err)
	}
	log.UseSpares(true)
	return d, log
}

// listSegments returns the names of the WAL's segments, oldest first.
func listSegments(d Disk) ([]string, error) {
	names, err := d.List(crashWALDir)
	return slices.DeleteFunc(names, func(name string) bool { return path.Ext(name) != ".wal" }), err
}

func TestLogRoom_ReserveLastsForManyStarts(t *testing.T) {
	_, log := spareLog(t, 64_000_000)
	room := logRoomOf(log, true)
	if starts := room.kept(useOwn) / (4 * entryOverheadBytes); starts < 2000 {
		t.Errorf("the last part of the reserve is enough for %d starts", starts)
	}
	if room.kept(useClient) <= room.kept(useFreeing) || room.kept(useFreeing) <= room.kept(useOwn) {
		t.Errorf("the parts of the reserve are not in order: %+v", room)
	}
}

// A WAL that lost its tail can start a member only if it still reaches the database's index.
func TestCheckRecovered_TruncatedWAL(t *testing.T) {
	d, log := spareLog(t, 1024)
	for index := range uint64(8) {
		if err := log.Append(logState(1, 1, index), []*raftpb.Entry{logEntry(1, index+1, []byte("x"))}); err != nil {
			t.Fatal(err)
		}
	}
	if err := log.Close(); err != nil {
		t.Fatal(err)
	}
	name := path.Join(crashWALDir, "0000000000000000-0000000000000000.wal")
	content, err := d.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	for size := 200; size < len(content); size++ {
		if err := d.WriteFile(name, content[:size]); err != nil {
			t.Fatal(err)
		}
		r, err := InspectLog(d, crashWALDir, 0)
		if err == nil {
			err = checkRecovered(r, r.Last(), testMembership(1))
		}
		if err != nil {
			t.Fatalf("size %d: %v", size, err)
		}
		if err := checkRecovered(r, r.Last()+1, testMembership(1)); !errors.Is(err, ErrFileAheadOfLog) {
			t.Fatalf("size %d, database ahead: %v", size, err)
		}
	}
}
