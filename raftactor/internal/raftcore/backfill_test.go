package raftcore

import (
	"fmt"
	"testing"

	"github.com/cockroachdb/datadriven"

	"troupe/proto"
	"troupe/raftactor/internal/fixture"
	"troupe/raftactor/internal/wal"
)

// withTransport lets a script's core send snapshots and read the WAL.
func (s *coreScript) withTransport(t *testing.T, d *datadriven.TestData) {
	t.Helper()
	var catchUp, database int64
	d.ScanArgs(t, "catch-up-bytes", &catchUp)
	d.ScanArgs(t, "database-bytes", &database)
	c := s.core
	c.cfg.HasTransport, c.cfg.CatchUpBytes, c.cfg.DatabaseBytes = true, catchUp, func() int64 { return database }
	c.log.offered = c.applies.released
	if d.HasArg("etcd-from-tick") {
		var tick int
		d.ScanArgs(t, "etcd-from-tick", &tick)
		c.cfg.IsEtcd = func(proto.MemberID) bool { return c.now >= tick }
	}
}

// logRead answers the read that is under way.
func (s *coreScript) logRead(args map[string]string, arg func(string) uint64) {
	if _, gone := args["gone"]; gone {
		s.core.Handle(&LogRead{Err: wal.ErrNotRetained})
		return
	}
	found := wal.Committed{PrevTerm: proto.Term(arg("log-term"))}
	for i := arg("entries-from"); i <= arg("entries-to"); i++ {
		found.Entries = append(found.Entries, fixture.PutEntry(i, arg("entries-term"), "e"))
	}
	s.core.Handle(&LogRead{Found: found})
}

func (s *coreScript) printWALEffect(e Effect) {
	switch e := e.(type) {
	case ReadLog:
		fmt.Fprintf(&s.out, "read log for %v after=%d through=%d backlog-max=%d\n", e.Read.For, e.Read.After,
			e.Read.Through, e.Read.BacklogBytesMax)
	case RetainLog:
		fmt.Fprintf(&s.out, "retain after=%d bytes=%d\n", e.Retain.After, e.Retain.Bytes)
	default:
		s.printLogOnlyEffect(e)
	}
}

func TestBacklogBytes_IsWhatIsCheaperAndFits(t *testing.T) {
	const mib, flag, quota = 1 << 20, 4096 << 20, 2048 << 20
	for name, x := range map[string]struct {
		database, entries int64
		etcd              bool
		want              int64
	}{
		"a small database":                  {5 * mib, 5001, false, 5 * mib},
		"a large database":                  {1000 * mib, 5001, false, 1000 * mib},
		"what etcd would send too":          {5 * mib, 5000, false, 256 * mib},
		"etcd's memory":                     {1000 * mib, 5001, true, 64 * mib},
		"etcd near its quota":               {2028 * mib, 100, true, 10 * mib},
		"etcd at its quota, briefly away":   {2048 * mib, 100, true, 8 * mib},
		"etcd at its quota, long away":      {2048 * mib, 5001, true, 0},
		"troupe waits for a compaction too": {2028 * mib, 100, false, 2028 * mib},
	} {
		c := &Core{cfg: Config{CatchUpBytes: flag, QuotaBytes: quota, CatchUpEntries: 5000,
			DatabaseBytes: func() int64 { return x.database }}}
		if got := c.backlogBytes(3, uint64(x.entries), x.etcd); got != x.want {
			t.Errorf("%s: %d MiB, want %d", name, got/mib, x.want/mib)
		}
	}
}
