package storeactor

import (
	"slices"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/proto"
	"troupe/storeactor/internal/dbfile"
	"troupe/storeactor/internal/mvcc"
	"troupe/storeactor/internal/storetest"
)

// machineOn starts a state machine from the file.
func machineOn(tb testing.TB, file File, cacheBytes int64) *mvcc.Machine {
	tb.Helper()
	restored, err := Restore(file, cacheBytes)
	storetest.NoError(tb, err)
	return mvcc.NewMachine(restored.internal(), storetest.RigLeaseTTLMin, -1)
}

// executeOn executes requests that must succeed, and commits their writes to the file.
func executeOn(tb testing.TB, m *mvcc.Machine, file File, requests ...*pb.InternalRaftRequest) {
	tb.Helper()
	b, applied := &proto.Batch{}, m.State().Applied
	for _, r := range requests {
		applied++
		b.Commands = append(b.Commands, proto.Command{Index: applied, Term: 1, Request: r, Answer: storetest.Discard{}})
	}
	m.Execute(b)
	o := m.TakeOutput()
	for _, a := range o.Answers {
		storetest.NoError(tb, a.Err)
	}
	storetest.NoError(tb, dbfile.Commit(file.Begin, slices.Collect(mvcc.Records(o.Writes))...))
}
