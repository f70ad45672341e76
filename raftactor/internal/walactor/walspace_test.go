package walactor

import (
	"testing"

	"troupe/raftactor/disktest"
	"troupe/raftactor/internal/limits"
	"troupe/raftactor/internal/wal"
)

var readMeta = wal.LogMeta{Member: 0x8211f1d0f64f3269, Cluster: 0xef37ad9dc622a7c4}

// spareLog makes a log whose spares come from the test.
func spareLog(t *testing.T, segment int64) (*disktest.Disk, *wal.Log) {
	t.Helper()
	d := disktest.New(1)
	d.SetSegmentBytes(segment)
	log, err := wal.Create(d, crashWALDir, readMeta)
	if err != nil {
		t.Fatal(err)
	}
	log.UseSpares(true)
	return d, log
}

func TestLogSpace_ReserveLastsForManyStarts(t *testing.T) {
	_, log := spareLog(t, 64_000_000)
	free := FreeSpaceOf(log, true)
	if starts := free.kept(UseOwn) / (4 * limits.EntryOverheadBytes); starts < 2000 {
		t.Errorf("the last part of the reserve is enough for %d starts", starts)
	}
	if free.kept(UseClient) <= free.kept(UseFreeing) || free.kept(UseFreeing) <= free.kept(UseOwn) {
		t.Errorf("the parts of the reserve are not in order: %+v", free)
	}
}
