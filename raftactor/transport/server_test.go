package transport

import (
	"bytes"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
)

func TestRefusals(t *testing.T) {
	t.Parallel()
	a := startNode(t, 1)
	a.SetMembers(&proto.Membership{Members: []proto.Member{memberAt(2, deadURL)}, Removed: []proto.MemberID{9}})
	framed := func(kind raftpb.MessageType, from, to uint64) []byte { return frames(message(kind, from, to)) }
	bare := func(kind raftpb.MessageType, from, to uint64) []byte { return framed(kind, from, to)[8:] }
	const stream, pipeline, snapshot = "GET /raft/stream/message/", "POST /raft", "POST /raft/snapshot"
	for _, c := range []struct {
		target, headers string
		body            []byte
		status          int
		text            string
	}{
		{"GET /raft", "", nil, 405, ""},
		{"GET /raft/snapshot", "", nil, 405, ""},
		{"POST /raft/stream/message/2", "", nil, 405, ""},
		{stream + "2", "X-Server-Version=", nil, 412, "incompatible version\n"},
		{stream + "2", "X-Server-Version=3.4.23", nil, 412, "incompatible version\n"},
		{stream + "2", "X-Server-Version=2.3.0", nil, 412, "incompatible version\n"},
		{stream + "2", "X-Min-Cluster-Version=3.10.0", nil, 412, "incompatible version\n"},
		{stream + "2", "X-Raft-To=5", nil, 412, "to field mismatch\n"},
		{stream + "9", "X-Etcd-Cluster-ID=ff", nil, 412, "cluster ID mismatch\n"},
		{stream + "9", "", nil, 410, "removed member"},
		{stream + "5", "", nil, 404, "error sender not found"},
		{stream + "1", "X-PeerURLs=" + deadURL, nil, 404, "error sender not found"},
		{stream + "xyz", "", nil, 404, "invalid from"},
		{"GET /raft/stream/other/2", "", nil, 404, "invalid path"},
		{pipeline, "X-Server-From=9", bare(raftpb.MsgApp, 9, 1), 403, "removed member"},
		{pipeline, "X-Server-From=", bare(raftpb.MsgApp, 9, 1), 403, "removed member"},
		{pipeline, "X-Server-From=9 X-Etcd-Cluster-ID=ff", bare(raftpb.MsgApp, 9, 1), 412, "cluster ID mismatch\n"},
		{pipeline, "", bare(raftpb.MsgProp, 9, 1), 400, "removed member"},
		{pipeline, "", bare(raftpb.MsgApp, 2, 5), 412, "to field mismatch"},
		{pipeline, "", bare(raftpb.MsgSnap, 2, 1), 400, "only at /raft/snapshot"},
		{pipeline, "", []byte("garbage"), 400, "malformed"},
		{snapshot, "X-Server-From=9", framed(raftpb.MsgSnap, 9, 1), 403, "removed member"},
		{snapshot, "", framed(raftpb.MsgSnap, 2, 5), 412, "to field mismatch"},
		{snapshot, "", framed(raftpb.MsgApp, 2, 1), 400, "want MsgSnap"},
		{snapshot, "", []byte{0, 0, 0, 0, 4, 0, 0, 1}, 400, "exceeds the limit"},
		{snapshot, "", nil, 400, "unexpected EOF"},
	} {
		status, header, body := a.call(t, c.target, bytes.NewReader(c.body), strings.Fields(c.headers)...)
		text, err := io.ReadAll(body)
		must(t, err)
		if status != c.status || !strings.Contains(string(text), c.text) ||
			header.Get("X-Server-Version") != "3.7.3" || header.Get("X-Etcd-Cluster-ID") != "c1" {
			t.Errorf("%s %s: got %d %q %v, want %d %q", c.target, c.headers, status, text, header, c.status, c.text)
		}
	}
	if len(a.received.all()) > 0 || len(a.store.saved.all()) > 0 || len(a.table.Load().peers) != 1 {
		t.Error("a refused request had an effect")
	}
}

func TestOnlyOurClusterCanRemoveUs(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		status        int
		cluster, text string
		removals      int32
	}{
		{403, "c1", "cannot process message from removed member", 1},
		{410, "c1", "removed member", 1},
		{403, "c1", "cannot process message to mismatch member", 0},
		{403, "", "denied by a proxy", 0},
		{410, "ff", "removed member", 0},
		{500, "c1", "removed member", 0},
	} {
		fake := fakePeer(t, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set(headerCluster, c.cluster)
			http.Error(w, c.text, c.status)
		})
		a := startNode(t, 1)
		a.know(fake)
		a.send(message(raftpb.MsgHeartbeat, 1, 2))
		a.unreachable.wait(t, 1)
		if got := a.removals.Load(); got != c.removals {
			t.Errorf("%+v: Removed was called %d times", c, got)
		}
	}
}

func TestForeignClusterIsLoggedOnBothSides(t *testing.T) {
	t.Parallel()
	a, foreign := startNode(t, 1), startNode(t, 2, func(c *Config) { c.Cluster = 0xff })
	foreign.know(a.self)
	const wipesData = `"error":"cluster ID mismatch"`
	foreign.waitLog(t, wipesData)
	a.waitLog(t, "request cluster ID mismatch")
	if a.logged(wipesData) > 0 || a.peer(2) != nil {
		t.Error("a foreign caller affected the member it called")
	}
}

func TestForeignClusterIsLoggedAsHydraExpects(t *testing.T) {
	t.Parallel()
	a, foreign := startNode(t, 1), startNode(t, 2, func(c *Config) { c.Cluster = 0xff })
	foreign.know(a.self)
	const message = `"request sent was ignored due to cluster ID mismatch"`
	foreign.waitLog(t, message)
	for _, line := range foreign.lines.all() {
		asEtcd := strings.Contains(line, `"level":"error"`) && !strings.Contains(line, `"error":`)
		if strings.Contains(line, message) && !asEtcd {
			t.Errorf("want the level error, and no such field: %s", line)
		}
	}
}

func TestServerLimits(t *testing.T) {
	t.Parallel()
	a := startNode(t, 1)
	if status, _, _ := a.call(t, "GET /members", nil); status != http.StatusFound {
		t.Errorf("got %d, want the API handler's redirect", status)
	}
	if status, _, _ := a.call(t, "GET /members", nil, "X="+strings.Repeat("x", 40<<10)); status != 431 {
		t.Errorf("oversized header: got %d", status)
	}
	for target, slots := range map[string]chan struct{}{"/raft": a.pipelineSlots, "/raft/snapshot": a.snapshotSlots} {
		for range cap(slots) {
			slots <- struct{}{}
		}
		if status, _, _ := a.call(t, "POST "+target, nil); status != http.StatusServiceUnavailable {
			t.Errorf("%s at its limit: got %d", target, status)
		}
	}
	a.connections.Add(connectionsMax)
	impatient := startNode(t, 1, func(c *Config) { c.ReadTimeout = 10 * time.Millisecond })
	for _, n := range []*node{a, impatient} {
		conn, err := net.Dial("tcp", strings.TrimPrefix(n.self.PeerURLs[0], "http://"))
		must(t, err)
		must(t, conn.SetDeadline(time.Now().Add(testTimeout)))
		_, err = io.ReadAll(conn)
		conn.Close()
		must(t, err)
	}
}

func TestLogIsLimitedByTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out node
		log := newLimitedLog(zerolog.New(&out))
		for range 2 {
			for range 100 {
				log.problem("a").Msg("first")
				log.problem("b").Msg("second")
			}
			time.Sleep(logInterval + time.Second)
		}
		if out.logged("first") != 2 || out.logged("second") != 2 {
			t.Fatalf("want each line once per interval, got %v", out.lines.all())
		}
	})
}

func TestAPeerBelowTheMinimumReleaseIsNamedAndServed(t *testing.T) {
	t.Parallel()
	ours := startNode(t, 1)
	old := startNode(t, 2, func(cfg *Config) { cfg.Version = "3.5.9" })
	ours.know(old.self)
	old.know(ours.self)
	ours.waitReached(t, 2, true)
	old.waitReached(t, 1, true)
	eventually(t, "the warning", func() bool { return ours.logged(`"3.5.9","minimum-version":"3.5.30"`) > 0 })
	if old.logged("minimum-version") > 0 {
		t.Error("a warning about a current release")
	}
}
