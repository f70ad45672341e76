package transport

import (
	"errors"
	"fmt"
	"io"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
	"troupe/raftactor/transport/internal/codec"
)

func TestUnknownSenderIsAnsweredByPipeline(t *testing.T) {
	t.Parallel()
	leader, joiner := startNode(t, 1), startNode(t, 2)
	leader.know(joiner.self)
	leader.send(message(raftpb.MsgApp, 1, 2))
	joiner.received.wait(t, 1)
	joiner.know() // a remote survives changes of membership
	joiner.send(message(raftpb.MsgAppResp, 2, 1))
	leader.received.wait(t, 1)
	leader.waitReached(t, 2, true)
	joiner.know(leader.self)
	leader.waitWriter(t, 2, codec.Appends)
}

func TestRemotesAreBounded(t *testing.T) {
	t.Parallel()
	a := startNode(t, 1)
	a.know(memberAt(2, deadURL))
	for i := range 3 * remotesMax {
		id := proto.MemberID(100 + i%(remotesMax+1))
		a.call(t, fmt.Sprint("GET /raft/stream/message/", id), nil, "X-PeerURLs="+deadURL)
		if n := len(a.table.Load().peers); n > remotesMax+1 || a.peer(id) == nil || a.peer(2) == nil {
			t.Fatalf("%d peers after sender %d; want the member and the latest remotes", n, i)
		}
	}
}

func TestSeedsLastUntilListed(t *testing.T) {
	t.Parallel()
	seeds := []proto.Member{memberAt(1, deadURL), memberAt(2, deadURL), memberAt(3, deadURL)}
	a := startNode(t, 1, func(c *Config) { c.Seeds = seeds })
	a.know()
	if a.peer(1) != nil || a.peer(2) == nil || a.peer(3) == nil {
		t.Fatal("want the other two seeds as peers")
	}
	a.SetMembers(&proto.Membership{Members: []proto.Member{memberAt(2, "unix://absent:2")}, Removed: []proto.MemberID{3}})
	if a.peer(2).urls.current() != "unix://absent:2" || a.peer(3) != nil {
		t.Fatal("the membership did not override the seeds")
	}
}

func TestURLsAreUpdatedAndRotated(t *testing.T) {
	t.Parallel()
	a, b := startNode(t, 1), startNode(t, 2)
	b.know(a.self)
	a.know(memberAt(2, "no URL"))
	a.waitLog(t, errNoURL.Error())
	a.know(memberAt(2, deadURL, "ftp://127.0.0.1:1", b.self.PeerURLs[0]))
	a.waitReached(t, 2, true)
}

func TestQueuedMessagesLeaveBeforeClose(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(*node){
		"removal": func(n *node) { n.SetMembers(&proto.Membership{Removed: []proto.MemberID{2}}) },
		"stop":    func(n *node) { must(t, n.Stop(testContext(t))) },
	} {
		a := startNode(t, 1)
		a.flushTimeout = testTimeout
		a.know(memberAt(2, deadURL))
		_, _, stream := a.call(t, "GET /raft/stream/message/2", nil)
		a.waitWriter(t, 2, codec.Messages)
		for range 100 {
			a.send(message(raftpb.MsgApp, 1, 2))
		}
		end(a)
		a.send(message(raftpb.MsgApp, 1, 2))
		decoder := codec.NewDecoder(stream, codec.Messages, 1, 2)
		for i := range 101 {
			if _, _, err := decoder.Next(); i < 100 && err != nil || i == 100 && !errors.Is(err, io.EOF) {
				t.Fatalf("%s: message %d: %v; want 100 messages and EOF", name, i, err)
			}
		}
	}
}

func TestRemovedMemberIsTold(t *testing.T) {
	t.Parallel()
	a, b := startPair(t)
	a.SetMembers(&proto.Membership{Removed: []proto.MemberID{2}})
	eventually(t, "Removed", func() bool { return b.removals.Load() > 0 })
	must(t, b.Stop(testContext(t)))
	if a.removals.Load() != 0 || b.removals.Load() != 1 {
		t.Fatalf("Removed was called %d and %d times, want 0 and 1", a.removals.Load(), b.removals.Load())
	}
}

func TestRemovedMemberIsToldWhetherThatWasForced(t *testing.T) {
	t.Parallel()
	a := startNode(t, 1, func(c *Config) { c.ForcedOut = []proto.MemberID{3} })
	a.SetMembers(&proto.Membership{Removed: []proto.MemberID{2, 3}})
	for id, want := range map[proto.MemberID]bool{2: false, 3: true} {
		told := make(chan bool, 1)
		b := startNode(t, id, func(c *Config) { c.Removed = func(_ proto.MemberID, forced bool) { told <- forced } })
		b.know(a.self)
		eventually(t, "Removed", func() bool { return len(told) > 0 })
		if forced := <-told; forced != want {
			t.Errorf("member %v is told forced=%v", id, forced)
		}
	}
}
