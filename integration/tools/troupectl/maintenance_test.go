//go:build slow

package troupectl

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

func TestMaintenance(t *testing.T) {
	t.Parallel()
	harness.TroupeOnly(t, "etcd takes too long to start with this election timeout")
	cluster := clustertest.Grow(t, clustertest.Options{
		Args: []string{"--heartbeat-interval=50", "--election-timeout=30000"}}) // no election interrupts a command
	leader := cluster.Leader(t)
	a, b := cluster.Others(leader)[0], cluster.Others(leader)[1]
	c := troupectl(t, b.URL)

	equal(t, c.ok(t, "move-leader", a.Name, "-wjson"), fmt.Sprintf(`{"from":"%x","to":"%x"}`+"\n", leader.ID, a.ID))
	equal(t, cluster.Leader(t), a)
	matches(t, c.ok(t, "move-leader", fmt.Sprintf("%x", a.ID)), "already the leader")
	c.fails(t, "member list", "move-leader", "nobody")

	for _, value := range []string{"1", "2", "3"} {
		c.ok(t, "put", "k", value)
	}
	equal(t, c.ok(t, "compaction", "3"), "compacted revision 3\n")
	c.fails(t, "has been compacted", "get", "k", "--rev=2")
	equal(t, c.ok(t, "compact", "--physical", "current", "-wjson"), `{"revision":4,"already_compacted":false}`+"\n")
	matches(t, c.ok(t, "compact", "3"), "already compacted")
	c.fails(t, "future revision", "compact", "9")

	for _, alarm := range []pb.AlarmType{pb.AlarmType_NOSPACE, pb.AlarmType_CORRUPT} {
		clustertest.Retry(t, "raise an alarm", func(ctx context.Context) error {
			_, err := b.API.Alarm(ctx, &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, MemberID: a.ID, Alarm: alarm})
			return err
		})
	}
	c.fails(t, "CORRUPT stays raised for "+a.Name, "alarm", "disarm")
	corrupt := fmt.Sprintf("memberID:%d alarm:CORRUPT (%s)\n", a.ID, a.Name)
	equal(t, c.ok(t, "alarm", "list"), corrupt)
	equal(t, c.ok(t, "alarm", "disarm", "--corrupt"), corrupt)
	equal(t, c.ok(t, "alarm", "list"), "")

	leader.Kill(t)
	out := c.run(t, "defrag", "--cluster")
	must(t, checkFailure(out, "1 of 3 members were not defragmented\n  "+leader.Name))
	matches(t, out.Stdout, `^Finished defragmenting etcd member\[`+b.URL+`\].*\nFinished .*\[`+a.URL+`\].*\n$`)
	matches(t, c.ok(t, "defrag", "-wjson"), `^\[\{"member":.*"bytes_after":\d+.*\}\]\n$`)
}

func TestEndpointsOfDifferentClusters(t *testing.T) {
	t.Parallel()
	a, b := single(t, harness.Troupe), single(t, harness.Troupe)
	c := troupectl(t, a.URL, b.URL).with("ETCDCTL_DIAL_TIMEOUT=1h") // a slow endpoint would be left out
	for _, line := range []string{
		"status", "status --cluster", "doctor", "put k v", "del k", "compact 1", "alarm disarm", "member remove a",
		"move-leader a", "defrag --cluster", "export k", "put k v --user root:secret",
	} {
		out := c.run(t, strings.Fields(line)...)
		must(t, checkFailure(out, "different clusters"))
		matches(t, out.Stderr, `cluster \w+: `+a.URL+` .*\n  cluster \w+: `+b.URL+` (?s:.*)troupectl doctor`)
		if strings.Contains(out.Stdout, " ok\n") {
			t.Errorf("%s printed %s", line, out.Stdout)
		}
	}
	for _, s := range []*harness.Server{a, b} {
		equal(t, troupectl(t, s.URL).ok(t, "get", "k"), "")
	}
	file := filepath.Join(t.TempDir(), "db")
	must(t, checkFailure(c.run(t, "snapshot", "save", file), "different clusters"))
	troupectl(t, a.URL).ok(t, "snapshot", "save", file)
	matches(t, troupectl(t, b.URL).run(t, "snapshot", "save", file).Stderr, "^Warning: .*another cluster.*db.of-")
	matches(t, c.ok(t, "snapshot", "verify", file), `0 keys, hash \w+\n`)

	b.Kill(t)
	equal(t, c.ok(t, "put", "k", "v"), "OK\n")
}

func TestEndpointsOfDifferentClusters_WithALogin(t *testing.T) {
	t.Parallel()
	a, b := single(t, harness.Troupe), single(t, harness.Troupe)
	for _, s := range []*harness.Server{a, b} {
		troupectl(t, s.URL).ok(t, "user", "add", "root:secret")
		troupectl(t, s.URL).ok(t, "auth", "enable")
	}
	// Slow endpoints are compared too, and any wait for one that is down outlasts the test.
	c := troupectl(t, a.URL, b.URL).with("ETCDCTL_DIAL_TIMEOUT=1000h").with("ETCDCTL_USER=root:secret")
	for _, line := range []string{"put k v", "del k", "lease grant 60", "export k", "compact 1"} {
		must(t, checkFailure(c.run(t, strings.Fields(line)...), "different clusters"))
	}
	b.Kill(t)
	equal(t, c.ok(t, "put", "k", "v"), "OK\n")
}

func TestReportsNameAMemberByItsAdvertisedURL(t *testing.T) {
	t.Parallel()
	const advertised = "http://127.0.0.2:1" // nobody listens there
	s := harness.Start(t, harness.Options{Kind: harness.Troupe, Args: []string{"--advertise-client-urls=" + advertised}})
	c := troupectl(t, s.URL)
	for line, want := range map[string]string{
		"status --cluster -w json":  `"Endpoint":"` + advertised + `","Status"`,
		"clients --cluster":         "== " + advertised,
		"defrag --cluster":          `member\[` + advertised + `\]`,
		"doctor --sample=0 -w json": `"endpoint": ?"` + advertised,
		"status -w json":            `"Endpoint":"` + s.URL,
		"defrag":                    `member\[` + s.URL + `\]`,
	} {
		matches(t, c.run(t, strings.Fields(line)...).Stdout, want)
	}

	_, err := pb.NewMaintenanceClient(s.Conn(t)).Alarm(harness.Context(t, waitTimeout),
		&pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, Alarm: pb.AlarmType_NOSPACE, MemberID: 1})
	must(t, err)
	matches(t, c.run(t, "doctor", "--sample=0").Stdout, "troupectl --endpoints="+s.URL+" ")
}

func TestMoveLeader_SaysThatAPromotionNeedsAQuorum(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	harness.TroupeOnly(t, "the advice is the same on etcd")
	cluster := clustertest.Start(t, clustertest.Options{})
	voters := cluster.Others()
	learner := fmt.Sprintf("%x", cluster.AddLearner(t, harness.Troupe).ID)
	c := troupectl(t, voters[0].URL)
	harness.Eventually(t, waitTimeout, "the advice", func() error {
		return checkFailure(c.run(t, "move-leader", learner), "member promote "+learner)
	})
	voters[1].Kill(t)
	voters[2].Kill(t)
	c.fails(t, "which needs a quorum", "move-leader", learner)
}
