//go:build slow

package daemon

import (
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// logScenes provoke the phrases that the manual promises. A scene calls await with the member that must log them.
var logScenes = map[string]struct {
	phrases []string
	provoke func(t *testing.T, await func(*harness.Server))
}{
	"slow disk": {[]string{"slow fdatasync", "request stats"}, slowDisk},
	"full quota": {[]string{"ready to serve client requests", "apply request took too long", "database space exceeded",
		"finished scheduled compaction"}, fullQuota},
	"paused leader": {[]string{"failed to send out heartbeat on time", "leader is overloaded likely from slow disk"},
		pausedLeader},
	"killed leader": {[]string{"leader changed"}, killedLeader},
	"missing lease": {[]string{"lease not found"}, missingLease},
	"lost quorum": {[]string{"elected leader", "lost leader", "lost TCP streaming connection",
		"waiting for ReadIndex response took too long, retrying", "etcdserver: request timed out",
		"timed out waiting for read index response (local node might have slow network)"}, lostQuorum},
}

// provokedElsewhere names the tests of the phrases that need a fake peer.
var provokedElsewhere = map[string]string{
	"prober found high clock drift":               "raftactor/transport/transport_test.go",
	"sending buffer is full (overloaded network)": "raftactor/transport/transport_test.go",
}

func slowDisk(t *testing.T, await func(*harness.Server)) {
	harness.RequireSlowDisk(t)
	s := harness.Start(t, harness.Options{SlowDisk: true})
	s.SetSyncDelay(1100 * time.Millisecond)
	defer s.SetSyncDelay(0)
	_, _ = pb.NewKVClient(s.Conn(t)).Put(t.Context(), &pb.PutRequest{Key: []byte("k")}) // it may time out
	await(s)
	wantFields(t, s, `"slow fdatasync","took":"[^"]+s","expected-duration":"1s"`)
}

func fullQuota(t *testing.T, await func(*harness.Server)) {
	s := harness.Start(t, harness.Options{Args: []string{"--quota-backend-bytes=500000", "--warning-apply-duration=1ns"}})
	kv := pb.NewKVClient(s.Conn(t))
	ctx := harness.Context(t, time.Minute)
	var err error
	for err == nil {
		_, err = kv.Put(ctx, &pb.PutRequest{Key: []byte("k"), Value: make([]byte, 100_000)})
	}
	_, err = kv.Range(ctx, &pb.RangeRequest{Key: []byte("k")})
	succeed(t, err)
	_, err = kv.Compact(ctx, &pb.CompactionRequest{Revision: 2})
	succeed(t, err)
	await(s)
	wantFields(t, s, `"apply request took too long","took":"[^"]+s","expected-duration":"1ns","prefix":"read-only`)
	wantFields(t, s, `"finished scheduled compaction","compact-revision":2,"took":"[^"]+s"`)
}

func pausedLeader(t *testing.T, await func(*harness.Server)) {
	leader := clustertest.Grow(t, clustertest.Options{Kinds: clustertest.Of(2, harness.Troupe),
		Args: []string{"--election-timeout=10000"}}).Leader(t)
	leader.Freeze(t)
	time.Sleep(500 * time.Millisecond) // the pause itself
	leader.Thaw()
	await(leader.Server)
}

func killedLeader(t *testing.T, await func(*harness.Server)) {
	c := clustertest.Start(t, clustertest.Options{Kinds: clustertest.Of(3, harness.Troupe)})
	leader := c.Leader(t)
	leader.Kill(t)
	await(c.Others(leader)[0].Server)
}

func missingLease(t *testing.T, await func(*harness.Server)) {
	s := harness.Start(t, harness.Options{})
	if _, err := s.Client(t).Revoke(harness.Context(t, time.Minute), 1); err == nil {
		t.Error("a lease that was never granted was revoked")
	}
	await(s)
}

func lostQuorum(t *testing.T, await func(*harness.Server)) {
	c := clustertest.Start(t, clustertest.Options{Kinds: clustertest.Of(2, harness.Troupe)})
	survivor := c.Leader(t)
	c.Others(survivor)[0].Kill(t)
	if _, err := survivor.API.Range(harness.Context(t, time.Minute), &pb.RangeRequest{Key: []byte("k")}); err == nil {
		t.Error("a read succeeded without a quorum")
	}
	await(survivor.Server)
}

// wantFields checks the order of a line's fields, because scripts cut them out by position.
func wantFields(t *testing.T, s *harness.Server, pattern string) {
	t.Helper()
	if !regexp.MustCompile(pattern).MatchString(strings.Join(s.Log().Lines(), "\n")) {
		t.Errorf("no line matches %s", pattern)
	}
}

func TestLogPhrases_AreLogged(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	for name, scene := range logScenes {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			scene.provoke(t, func(s *harness.Server) {
				ctx := harness.Context(t, time.Minute)
				for _, phrase := range scene.phrases {
					if !s.Log().Wait(ctx, phrase) {
						t.Errorf("%q was not logged", phrase)
					}
				}
			})
		})
	}
}

func TestLogPhrases_OfTheManualAreAllProvoked(t *testing.T) {
	read := func(path string) string {
		content, err := os.ReadFile("../../../" + path)
		succeed(t, err)
		return string(content)
	}
	provoked := map[string]bool{}
	for _, scene := range logScenes {
		for _, phrase := range scene.phrases {
			provoked[phrase] = true
		}
	}
	for phrase, test := range provokedElsewhere {
		provoked[phrase] = strings.Contains(read(test), `waitLog(t, "`+phrase)
	}
	_, table, _ := strings.Cut(read("docs/diagnostics.md"), "| phrase |")
	table, _, _ = strings.Cut(table, "\n\n")
	for _, match := range regexp.MustCompile("(?:\n\\||,) `([^`]+)`").FindAllStringSubmatch(table, -1) {
		if !provoked[match[1]] {
			t.Errorf("no test provokes %q", match[1])
		}
		delete(provoked, match[1])
	}
	if len(provoked) > 0 {
		t.Errorf("the manual lacks %v", provoked)
	}
}
