package transport

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/goleak"
	pb "google.golang.org/protobuf/proto"

	"troupe/actors"
	"troupe/proto"
	"troupe/raftactor/transport/internal/codec"
)

func TestNew(t *testing.T) {
	system := actors.NewSystem(actors.Config{})
	cfg := Config{Member: 1, Version: "3.7", Snapshots: new(snapshotStore)}
	if _, err := New(system, cfg); err == nil {
		t.Error("accepted a version that would make etcd panic")
	}
	cfg.Version = "3.7.3"
	running := goleak.IgnoreCurrent()
	single, err := New(system, cfg)
	must(t, err)
	single.SetMembers(&proto.Membership{Members: []proto.Member{memberAt(1, deadURL)}})
	goleak.VerifyNone(t, running, lingering)
	must(t, single.Stop(testContext(t)))
}

func TestStreamsDeliverInOrder(t *testing.T) {
	t.Parallel()
	a, b := startPair(t)
	for from, to := range map[*node]*node{a: b, b: a} {
		want := map[raftpb.MessageType][]*raftpb.Message{}
		for i := range 200 {
			for _, kind := range []raftpb.MessageType{raftpb.MsgApp, raftpb.MsgProp, raftpb.MsgReadIndex} {
				m := message(kind, uint64(from.self.ID), uint64(to.self.ID), fmt.Append(nil, i))
				if i == 100 && kind == raftpb.MsgProp {
					m.Entries[0].Data = make([]byte, 8<<20)
				}
				want[kind] = append(want[kind], m)
				from.send(m)
			}
		}
		for _, m := range to.received.wait(t, 600) {
			if !pb.Equal(m, want[m.GetType()][0]) {
				t.Fatalf("got %.100v, want %.100v", m, want[m.GetType()][0])
			}
			want[m.GetType()] = want[m.GetType()][1:]
		}
	}
	for _, name := range []string{
		"active_peers", "peer_sent_bytes_total", "peer_received_bytes_total", "peer_round_trip_time_seconds",
	} {
		eventually(t, name, func() bool { return a.metric(t, name) > 0 })
	}
	a.waitLog(t, "established TCP streaming connection with remote peer")
	must(t, b.Stop(testContext(t)))
	a.waitReached(t, 2, false)
	if a.metric(t, "active_peers") != 0 || a.metric(t, "disconnected_peers_total") != 1 {
		t.Error("the metrics do not show the disconnection")
	}
}

func TestIsEtcdWhileItsStreamIsOpen(t *testing.T) {
	t.Parallel()
	var closed atomic.Bool
	fake := fakePeer(t, func(w http.ResponseWriter, r *http.Request) {
		if closed.Load() {
			http.NotFound(w, r)
		} else if err := http.NewResponseController(w).Flush(); err == nil {
			for !closed.Load() && r.Context().Err() == nil {
				time.Sleep(time.Millisecond)
			}
		}
	})
	a := startNode(t, 1)
	a.know(fake)
	eventually(t, "a peer without troupe's header to count as etcd", func() bool { return a.IsEtcd(2) })
	closed.Store(true)
	eventually(t, "its streams to end", func() bool { return !a.IsEtcd(2) })

	a, b := startPair(t)
	b.send(message(raftpb.MsgProp, 2, 1))
	if a.received.wait(t, 1); a.IsEtcd(2) || a.IsEtcd(9) {
		t.Errorf("counted as etcd: troupe %t, an unknown member %t", a.IsEtcd(2), a.IsEtcd(9))
	}
}

func TestStalledPeerDelaysNobody(t *testing.T) {
	t.Parallel()
	a, b := startPair(t)
	a.know(b.self, memberAt(3, deadURL))
	_, _, stalled := a.call(t, "GET /raft/stream/message/3", nil)
	a.waitWriter(t, 3, codec.Messages)
	const proposals = 200
	value := make([]byte, 1<<20)
	for range proposals {
		a.send(message(raftpb.MsgProp, 1, 3, value))
	}
	queued := proposals - len(a.returned.all())
	if queued < 64 || queued == proposals || !slices.Contains(a.unreachable.all(), 3) {
		t.Fatalf("%d MiB queued; want at least 64, and an overflow that is reported", queued)
	}
	a.waitLog(t, "sending buffer is full (overloaded network)")
	a.send(message(raftpb.MsgVote, 1, 3), message(raftpb.MsgVote, 1, 2))
	b.received.wait(t, 1)
	decoder := codec.NewDecoder(stalled, codec.Messages, 1, 3)
	for range queued {
		m, _, err := decoder.Next()
		must(t, err)
		if m.GetType() == raftpb.MsgVote {
			return
		}
	}
	t.Fatal("the vote did not overtake the queued proposals")
}

func TestWriteTimeoutClosesStream(t *testing.T) {
	t.Parallel()
	a := startNode(t, 1)
	a.know(memberAt(2, deadURL))
	near, far := net.Pipe()
	a.peer(2).writers[codec.Messages].Store(&streamWriter{conn: withTimeouts(near, 0, time.Millisecond)})
	a.send(message(raftpb.MsgProp, 1, 2))
	a.returned.wait(t, 1)
	a.unreachable.wait(t, 1)
	if _, err := far.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
		t.Fatalf("read after the timeout: %v", err)
	}
}

func TestPartialWriteReturnsOnlyUnsentMessages(t *testing.T) {
	first, second := message(raftpb.MsgProp, 1, 2), message(raftpb.MsgProp, 1, 2)
	size := len(frames(first))
	for accepted, want := range map[int][]*raftpb.Message{0: {first, second}, 1: {second}, size: {second}, size + 1: nil} {
		near, far := net.Pipe()
		go func() {
			defer far.Close()
			if _, err := io.ReadFull(far, make([]byte, accepted)); err != nil {
				t.Error(err)
			}
		}()
		w := &streamWriter{conn: withTimeouts(near, 0, testTimeout)}
		w.add(first)
		w.add(second)
		var unsent record[*raftpb.Message]
		if _, err := w.flush(unsent.add); err == nil || !slices.Equal(unsent.all(), want) {
			t.Errorf("after %d bytes: %v and %d unsent messages, want %d", accepted, err, len(unsent.all()), len(want))
		}
	}
}

func TestPipelineNeverRepeatsProposal(t *testing.T) {
	t.Parallel()
	var posts atomic.Int32
	// The second request fails on a reused connection, where net/http would repeat an idempotent one.
	fake := fakePeer(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost && posts.Add(1) > 1 {
			panic(http.ErrAbortHandler)
		}
		w.WriteHeader(http.StatusNoContent)
	})
	a := startNode(t, 1)
	a.know(fake, memberAt(3, deadURL))
	a.send(message(raftpb.MsgProp, 1, 2), message(raftpb.MsgProp, 1, 2))
	a.unreachable.wait(t, 1)
	if posts.Load() != 2 || len(a.returned.all()) != 0 {
		t.Fatalf("%d requests and %d returned proposals, want 2 and 0", posts.Load(), len(a.returned.all()))
	}
	want := []*raftpb.Message{message(raftpb.MsgProp, 1, 9), message(raftpb.MsgProp, 1, 3), message(raftpb.MsgProp, 1, 3)}
	a.send(want[0], want[1], message(raftpb.MsgApp, 1, 3), want[2])
	if got := a.returned.wait(t, 3); !slices.Equal(got, want) {
		t.Fatalf("returned %v, want the proposals for the unknown and the dead peer", got)
	}
}

func TestNewStreamEndsHangingPipelineRequest(t *testing.T) {
	t.Parallel()
	var posts record[error]
	fake := fakePeer(t, func(_ http.ResponseWriter, r *http.Request) {
		if _, err := io.ReadAll(r.Body); r.Method == http.MethodPost {
			posts.add(err)
		}
		<-r.Context().Done()
	})
	a := startNode(t, 1)
	a.know(fake)
	a.send(message(raftpb.MsgHeartbeat, 1, 2))
	must(t, posts.wait(t, 1)[0])
	a.call(t, "GET /raft/stream/message/2", nil)
	a.unreachable.wait(t, 1)
}

func TestNewStreamReplacesOldAndGetsHeartbeats(t *testing.T) {
	t.Parallel()
	a := startNode(t, 1)
	a.know(memberAt(2, deadURL))
	_, _, old := a.call(t, "GET /raft/stream/msgapp/2", nil)
	a.waitWriter(t, 2, codec.Appends)
	_, _, stream := a.call(t, "GET /raft/stream/msgapp/2", nil)
	_, err := io.ReadAll(old)
	must(t, err)
	if got, err := io.ReadAll(io.LimitReader(stream, 1)); string(got) != "\x00" {
		t.Fatalf("got %x, %v; want a link heartbeat", got, err)
	}
}

func TestSilentStreamEndsAllTransfers(t *testing.T) {
	t.Parallel()
	fake := fakePeer(t, func(w http.ResponseWriter, r *http.Request) {
		if _, err := io.ReadAll(r.Body); err == nil && r.Method == http.MethodGet {
			holdOpen(w, r, nil)
		}
		<-r.Context().Done()
	})
	a := startNode(t, 1, func(c *Config) { c.ReadTimeout = 300 * time.Millisecond })
	a.store.source = strings.NewReader("")
	a.know(fake)
	eventually(t, "a snapshot to start", func() bool { return a.peer(2).startSnapshot(message(raftpb.MsgSnap, 1, 2)) })
	near, far := net.Pipe()
	must(t, far.SetDeadline(time.Now().Add(testTimeout)))
	go a.peer(2).attach(codec.Messages, near)
	_, err := io.ReadAll(far)
	must(t, err)
	if a.outcomes.wait(t, 1)[0] {
		t.Fatal("an unanswered snapshot was reported as delivered")
	}
}

// The first stream delivers a proposal only after it has been given up and replaced, as when a partition has ended.
func TestSilentStreamStillDeliversWhatItHolds(t *testing.T) {
	t.Parallel()
	var streams atomic.Int32
	replaced := make(chan struct{})
	fake := fakePeer(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/raft/stream/message/1" {
			http.NotFound(w, r)
			return
		}
		var held []byte
		switch streams.Add(1) {
		case 1:
			_ = http.NewResponseController(w).Flush()
			select {
			case <-replaced:
				held = frames(message(raftpb.MsgProp, 2, 1, []byte("late")))
			case <-r.Context().Done():
			}
		case 2:
			close(replaced)
		}
		holdOpen(w, r, held)
	})
	a := startNode(t, 1, func(c *Config) { c.ReadTimeout = 3 * time.Second })
	a.know(fake)
	if m := a.received.wait(t, 1)[0]; string(m.GetEntries()[0].GetData()) != "late" {
		t.Errorf("received %v", m)
	}
}

func TestStreamFiltersMessagesAndSurvivesGarbage(t *testing.T) {
	t.Parallel()
	forwarded := message(raftpb.MsgProp, 7, 1)
	data := frames(message(raftpb.MsgSnap, 2, 1), message(raftpb.MsgApp, 2, 5), message(raftpb.MsgProp, 9, 1), forwarded)
	data = append(data, "this is not a frame"...)
	fake := fakePeer(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/raft/stream/message/1" {
			holdOpen(w, r, data)
		} else {
			http.NotFound(w, r)
		}
	})
	a := startNode(t, 1)
	a.SetMembers(&proto.Membership{Members: []proto.Member{fake}, Removed: []proto.MemberID{9}})
	for _, m := range a.received.wait(t, 2) {
		if !pb.Equal(m, forwarded) {
			t.Errorf("raft received %v", m)
		}
	}
	a.waitLog(t, "exceeds the limit")
}

func TestProbeWarnsOfClockDifference(t *testing.T) {
	t.Parallel()
	fake := fakePeer(t, func(w http.ResponseWriter, r *http.Request) {
		var data []byte
		if r.URL.Path == "/raft/probing" {
			data = []byte(`{"OK":true,"Now":"2001-02-03T04:05:06Z"}`)
		}
		holdOpen(w, r, data)
	})
	a := startNode(t, 1)
	a.know(fake)
	a.waitLog(t, "prober found high clock drift")
}
