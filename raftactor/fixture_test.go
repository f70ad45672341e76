package raftactor

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"
	pb "google.golang.org/protobuf/proto"

	"troupe/proto"
)

func encodedPut(id uint64, key string, size int) []byte {
	data, err := pb.Marshal(&etcdserverpb.InternalRaftRequest{
		Header: &etcdserverpb.RequestHeader{ID: id},
		Put:    &etcdserverpb.PutRequest{Key: []byte(key), Value: make([]byte, size)},
	})
	if err != nil {
		panic(err)
	}
	return data
}

// testMembership has one voter per id.
func testMembership(ids ...proto.MemberID) *proto.Membership {
	m := &proto.Membership{ClusterID: 7}
	for _, id := range ids {
		m.Members = append(m.Members, proto.Member{ID: id, Name: fmt.Sprintf("m%d", id),
			PeerURLs: []string{fmt.Sprintf("http://10.0.0.%d:2380", id)}})
	}
	return m
}

func putRequest(key string) *etcdserverpb.InternalRaftRequest {
	return &etcdserverpb.InternalRaftRequest{Put: &etcdserverpb.PutRequest{Key: []byte(key), Value: []byte("v")}}
}

func revokeRequest(lease int64) *etcdserverpb.InternalRaftRequest {
	return &etcdserverpb.InternalRaftRequest{LeaseRevoke: &etcdserverpb.LeaseRevokeRequest{ID: lease}}
}

// answerCount counts answers by error.
type answerCount struct{ ok, busy, other int }

func (a *answerCount) Send(*proto.Result) { a.ok++ }

func (a *answerCount) Fail(err error) {
	if errors.Is(err, ErrTooManyRequests) {
		a.busy++
	} else {
		a.other++
	}
}

func encoded(t *testing.T, m pb.Message) []byte {
	t.Helper()
	data, err := pb.Marshal(m)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func confEntry(t *testing.T, index uint64, cc *raftpb.ConfChange) *raftpb.Entry {
	t.Helper()
	return &raftpb.Entry{Index: &index, Term: new(uint64(3)), Type: raftpb.EntryConfChange.Enum(), Data: encoded(t, cc)}
}

func confChangeOf(kind raftpb.ConfChangeType, id uint64, context string) *raftpb.ConfChange {
	return &raftpb.ConfChange{Type: &kind, NodeId: &id, Context: []byte(context)}
}

func mustPanic(t *testing.T, what string, f func()) {
	t.Helper()
	defer func() {
		if recover() == nil {
			t.Errorf("%s: no panic", what)
		}
	}()
	f()
}

func logEntry(term, index uint64, data []byte) *raftpb.Entry {
	return &raftpb.Entry{Term: &term, Index: &index, Data: data}
}

func logState(term, vote, commit uint64) *raftpb.HardState {
	return &raftpb.HardState{Term: &term, Vote: &vote, Commit: &commit}
}

// shortened returns n, or at most short with -short. CI passes that with the race detector, which learns nothing from
// more seeds on one goroutine.
func shortened(n, short uint64) uint64 {
	if testing.Short() {
		return min(n, short)
	}
	return n
}

// testEntry is an entry with a request whose header id is not one that is waited for.
func testEntry(index, term uint64, key string) *raftpb.Entry {
	return &raftpb.Entry{Index: &index, Term: &term, Data: encodedPut(0xf000+index, key, 0)}
}

func testContext(t *testing.T) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	t.Cleanup(cancel)
	return ctx
}

// await is a channel receive that fails the test instead of hanging.
func await[T any](t *testing.T, from <-chan T) (v T) {
	t.Helper()
	select {
	case v = <-from:
	case <-time.After(30 * time.Second):
		t.Fatal("nothing was received in time")
	}
	return v
}

// listSegments returns the names of the WAL's segments, oldest first.
func listSegments(d Disk, dir string) ([]string, error) {
	names, err := d.List(dir)
	return slices.DeleteFunc(names, func(name string) bool { return path.Ext(name) != ".wal" }), err
}

// forwardedProposal is the message in which member 2 forwards an entry to member 1.
func forwardedProposal(e *raftpb.Entry) *raftpb.Message {
	return &raftpb.Message{Type: raftpb.MsgProp.Enum(), From: new(uint64(2)), To: new(uint64(1)),
		Entries: []*raftpb.Entry{e}}
}
