package storeactor

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/proto"
	"troupe/storeactor/internal/storetest"
)

// machineOn starts a state machine from the file.
func machineOn(tb testing.TB, file File, cacheBytes int64) *machine {
	tb.Helper()
	restored, err := Restore(file, cacheBytes)
	storetest.NoError(tb, err)
	return newMachine(restored, storetest.RigLeaseTTLMin, -1)
}

// executeOn executes requests that must succeed, and commits their writes to the file.
func executeOn(tb testing.TB, m *machine, file File, requests ...*pb.InternalRaftRequest) {
	tb.Helper()
	b, applied := &proto.Batch{}, m.state().Applied
	for _, r := range requests {
		applied++
		b.Commands = append(b.Commands, proto.Command{Index: applied, Term: 1, Request: r, Answer: storetest.Discard{}})
	}
	m.execute(b)
	o := m.takeOutput()
	for _, a := range o.answers {
		storetest.NoError(tb, a.err)
	}
	storetest.NoError(tb, storetest.CommitWrites(file, o.writes))
}
