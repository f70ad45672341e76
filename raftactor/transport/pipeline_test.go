package transport

import (
	"io"
	"net/http"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	pb "google.golang.org/protobuf/proto"

	"troupe/raftactor/transport/internal/codec"
)

// at returns a message from 1 to 2 with an index and as many entries.
func at(kind raftpb.MessageType, index uint64, entries int) *raftpb.Message {
	m := message(kind, 1, 2, make([][]byte, entries)...)
	m.Index = &index
	return m
}

func with(m *raftpb.Message, change *raftpb.Message) *raftpb.Message {
	pb.Merge(m, change)
	return m
}

func TestCondense(t *testing.T) {
	const app, ack, beat, prop = raftpb.MsgApp, raftpb.MsgAppResp, raftpb.MsgHeartbeat, raftpb.MsgProp
	type list = []*raftpb.Message
	commit, round := &raftpb.Message{Commit: new(uint64(9))}, &raftpb.Message{Context: []byte{1}}
	term, announced := &raftpb.Message{Term: new(uint64(7))}, &raftpb.Message{Reject: new(true)}
	for name, c := range map[string]struct{ in, want list }{
		"appends": {list{at(app, 5, 2), at(app, 7, 0), with(at(app, 7, 1), commit)}, list{with(at(app, 5, 3), commit)}},
		"stale": {list{at(beat, 0, 0), at(ack, 5, 0), with(at(beat, 0, 0), commit), at(ack, 6, 0)},
			list{with(at(beat, 0, 0), commit), at(ack, 6, 0)}},
		"proposals": {list{at(prop, 0, 1), at(prop, 0, 2)}, list{at(prop, 0, 3)}},
		"marked proposals": {list{with(at(prop, 0, 1), term), with(at(prop, 0, 2), term)},
			list{with(at(prop, 0, 3), term)}},
		"proposals of two terms": {in: list{at(prop, 0, 1), with(at(prop, 0, 1), term), at(prop, 0, 1)}},
		"an announcement": {list{with(at(app, 5, 1), announced), with(at(app, 6, 1), announced)},
			list{with(at(app, 5, 2), announced)}},
		"a checksum":     {list{with(at(app, 5, 1), round), at(app, 6, 1)}, list{with(at(app, 5, 2), round)}},
		"a gap":          {in: list{at(app, 5, 1), at(app, 7, 1)}},
		"a repetition":   {in: list{at(app, 5, 1), at(app, 5, 1)}},
		"another term":   {in: list{at(app, 5, 1), with(at(app, 6, 1), &raftpb.Message{Term: new(uint64(4))})}},
		"a rejection":    {in: list{at(ack, 5, 0), with(at(ack, 6, 0), &raftpb.Message{Reject: new(true)}), at(ack, 7, 0)}},
		"a lower index":  {in: list{at(ack, 5, 0), at(ack, 4, 0)}},
		"a confirmation": {in: list{with(at(raftpb.MsgHeartbeatResp, 0, 0), round), at(raftpb.MsgHeartbeatResp, 0, 0)}},
		"reads":          {in: list{at(raftpb.MsgReadIndex, 0, 1), at(raftpb.MsgReadIndex, 0, 1)}},
	} {
		if c.want == nil {
			c.want = c.in
		}
		before := frames(c.in...)
		if got := Condense(c.in); !slices.Equal(frames(got...), frames(c.want...)) || !slices.Equal(frames(c.in...), before) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

// The peer answers no request but the first, like one that is very far away.
func TestPipelineDoesNotWaitForResponses(t *testing.T) {
	t.Parallel()
	var posts record[*raftpb.Message]
	fake := fakePeer(t, func(w http.ResponseWriter, r *http.Request) {
		data, _ := io.ReadAll(r.Body) // a failure shows as a missing message
		if m, err := codec.Unmarshal(data); err == nil && r.Method == http.MethodPost {
			if posts.add(m); m.GetType() == raftpb.MsgVote {
				w.WriteHeader(http.StatusNoContent)
				return
			}
		}
		<-r.Context().Done()
	})
	a := startNode(t, 1)
	a.know(fake)
	a.send(message(raftpb.MsgVote, 1, 2))
	a.waitReached(t, 2, true)
	for i := range pipelineSendsMax {
		a.send(at(raftpb.MsgApp, uint64(i), 1))
		posts.wait(t, 2+i)
	}
	a.send(at(raftpb.MsgApp, pipelineSendsMax, 1), at(raftpb.MsgHeartbeat, 0, 0))
	if got := posts.wait(t, 2+pipelineSendsMax); got[len(got)-1].GetType() != raftpb.MsgHeartbeat {
		t.Errorf("got %v beyond the bound, want only the heartbeat", got[len(got)-1])
	}
}

func TestHeartbeatsDoNotWaitForAppends(t *testing.T) {
	t.Parallel()
	a := startNode(t, 1)
	a.know(memberAt(2, deadURL))
	_, _, appends := a.call(t, "GET /raft/stream/msgapp/2", nil)
	_, _, messages := a.call(t, "GET /raft/stream/message/2", nil)
	a.waitWriter(t, 2, codec.Appends)
	a.waitWriter(t, 2, codec.Messages)
	a.send(message(raftpb.MsgApp, 1, 2, make([]byte, 32<<20)))
	_, err := io.ReadFull(appends, make([]byte, 100)) // the write has begun, and cannot end
	must(t, err)
	a.send(message(raftpb.MsgHeartbeat, 1, 2))
	_, _, err = codec.NewDecoder(messages, codec.Messages, 1, 2).Next()
	if must(t, err); len(a.unreachable.all()) > 0 {
		t.Error("the heartbeat came only after the append had timed out")
	}
}

// The peer's port takes requests and answers none, or only the first, after which requests overlap.
func TestNewStreamDoesNotWaitForThePipeline(t *testing.T) {
	t.Parallel()
	for _, answered := range []int32{0, 1} {
		var posts atomic.Int32
		release := make(chan struct{})
		defer close(release)
		fake := fakePeer(t, func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodPost && posts.Add(1) > answered {
				<-release
			}
			w.WriteHeader(http.StatusNoContent)
		})
		a := startNode(t, 1, func(c *Config) { c.ReadTimeout = time.Hour })
		a.flushTimeout = time.Hour
		a.know(fake)
		var sent []*raftpb.Message
		for i := range uint64(2 * pipelineSendsMax) {
			sent = append(sent, at(raftpb.MsgReadIndex, i, 1))
			a.send(sent[i])
		}
		posted := 1 + answered*pipelineSendsMax
		eventually(t, "hanging requests", func() bool { return posts.Load() == posted })
		a.call(t, "GET /raft/stream/msgapp/2", nil) // of no use for these messages
		a.waitWriter(t, 2, codec.Appends)
		_, _, stream := a.call(t, "GET /raft/stream/message/2", nil)
		decoder := codec.NewDecoder(stream, codec.Messages, 1, 2)
		for _, want := range sent[posted:] {
			if got, _, err := decoder.Next(); err != nil || !pb.Equal(got, want) {
				t.Fatalf("the stream has %v, %v; want %v", got, err, want)
			}
		}
	}
}
