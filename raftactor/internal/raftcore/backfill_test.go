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
		fmt.Fprintf(&s.out, "unknown effect %T\n", e)
	}
}
