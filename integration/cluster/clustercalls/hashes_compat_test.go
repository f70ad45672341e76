//go:build compat

package clustercalls

import (
	"bytes"
	"context"
	"errors"
	"net/http"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

func waitLog(t *testing.T, m *clustertest.Member, text string) {
	t.Helper()
	if !m.Log().Wait(within(t), text) {
		t.Fatalf("%s did not log %q", m, text)
	}
}

// corrupt stops a member and alters a value in its database.
func corrupt(t *testing.T, c *clustertest.Cluster, m *clustertest.Member) {
	t.Helper()
	put(t, m, "key", 0)
	c.BuryValues(t)
	c.Converge(t)
	m.Terminate(t)
	rewrite(t, m, "key", func(v []byte) []byte { return bytes.ReplaceAll(v, []byte("original"), []byte("tampered")) })
}

func wantCorruptAlarm(t *testing.T, asked, corrupt *clustertest.Member) {
	t.Helper()
	clustertest.Retry(t, "wait for an alarm", func(ctx context.Context) error {
		r, err := asked.API.Alarm(ctx, &pb.AlarmRequest{})
		if len(r.GetAlarms()) == 0 {
			return errors.Join(errors.New("no alarm"), err)
		}
		if len(r.Alarms) != 1 || r.Alarms[0].Alarm != pb.AlarmType_CORRUPT || r.Alarms[0].MemberID != corrupt.ID {
			t.Fatalf("alarms %v, want CORRUPT for %s (%d)", r.Alarms, corrupt, corrupt.ID)
		}
		return nil
	})
	_, err := asked.API.Put(within(t), &pb.PutRequest{Key: []byte("key")})
	wantStatus(t, "put", err, rpctypes.ErrGRPCCorrupt)
	waitPage(t, asked, "/readyz", http.StatusServiceUnavailable, "[-]data_corruption")
	wantLive(t, asked)
}

func TestHashCheck_InitialAndPeriodic(t *testing.T) {
	t.Parallel()
	c := clustertest.Start(t, clustertest.Options{Kinds: mixed})
	healthy, victim := c.Members[0], c.Members[1]
	corrupt(t, c, victim)
	victim.SetArgs("--feature-gates=InitialCorruptCheck=true")
	for _, kind := range []harness.Kind{harness.Etcd, victim.Kind} {
		victim.UseKind(t, kind)
		victim.Launch(t)
		if code := victim.ExitCode(t); code == 0 || !victim.Log().Contains("found data inconsistency with peers") ||
			victim.Log().Contains(`"level":"fatal"`) != (kind == harness.Etcd) { // at which scripts delete the data
			t.Fatalf("the altered %s exited with %d:\n%s", victim, code, victim.Log().Ending())
		}
	}

	victim.SetArgs()
	victim.Start(t)
	healthy.Terminate(t)
	healthy.SetArgs("--feature-gates=InitialCorruptCheck=true", "--corrupt-check-time=100ms")
	healthy.Start(t)
	c.MoveLeader(t, healthy)
	wantCorruptAlarm(t, healthy, victim)
}

func TestHashCheck_CompactionBlamesACorruptLeader(t *testing.T) {
	t.Parallel()
	c := clustertest.Start(t, clustertest.Options{Kinds: mixed})
	healthy, victim := c.Members[0], c.Members[1]
	corrupt(t, c, victim)
	victim.SetArgs("--feature-gates=CompactHashCheck=true", "--compact-hash-check-time=100ms")
	victim.Start(t)
	c.MoveLeader(t, victim)
	_, err := healthy.API.Compact(within(t), &pb.CompactionRequest{Revision: put(t, healthy, "other", 0)})
	must(t, err)
	wantCorruptAlarm(t, healthy, victim)
}

func TestHashCheck_NoFalseAlarm(t *testing.T) {
	t.Parallel()
	c := clustertest.Start(t, clustertest.Options{Kinds: mixed, Args: []string{
		"--feature-gates=InitialCorruptCheck=true,CompactHashCheck=true", "--corrupt-check-time=100ms",
		"--compact-hash-check-time=100ms", "--snapshot-count=20", "--snapshot-catchup-entries=20"}})
	lagging := c.Members[1]
	load := c.StartWorkload(t, 1)
	for _, leader := range c.Others(lagging) {
		c.MoveLeader(t, leader)
		load.Progress(t, 3)
		load.Compact(t)
		lagging.Kill(t)
		c.AdvanceLog(t, 200)
		load.Compact(t)
		lagging.Start(t)
		lagging.WaitSnapshots(t, 1)
		c.MoveLeader(t, leader)
		load.Progress(t, 3)
		load.Compact(t)
		waitLog(t, leader, "finished peer corruption check")
		waitLog(t, leader, "successfully checked hash on whole cluster")
	}
	load.Check(t)
	for _, m := range c.Members {
		waitPage(t, m, "/readyz/data_corruption", http.StatusOK, "ok")
		if m.Log().Contains("found different hash values") {
			t.Errorf("%s saw a mismatch", m)
		}
	}
}
