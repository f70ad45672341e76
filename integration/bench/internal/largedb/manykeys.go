package largedb

import (
	"errors"
	"fmt"
	"syscall"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"troupe/integration/bench/internal/meter"
	"troupe/integration/bench/internal/report"
	"troupe/integration/bench/internal/rpc"
	"troupe/integration/bench/internal/runner"
	"troupe/integration/harness"
)

const (
	// ManyKeysName selects ManyKeysScenario.
	ManyKeysName = "many-keys"

	manyKeys           = 1_500_000
	manyKeysValueBytes = 200
	joinPutsPerSecond  = 10
)

// ManyKeysScenario measures how long a member with a large index takes to restart, and to get a new member its data.
func ManyKeysScenario() runner.Scenario {
	return runner.Scenario{
		Name: ManyKeysName, Title: "1.5 million keys of 200 bytes", Play: playManyKeys,
		Headlines: []string{"restart", "restart cpu", "restart memory", "join", "join cpu", "join memory"},
		Figures: []report.Figure{
			{Key: "restart", Title: "restart until all keys are counted, s", Digits: 2},
			{Key: "restart cpu", Title: "CPU of the restart, s", Digits: 2},
			{Key: "restart memory", Title: "peak anonymous memory of the restart, MiB"},
			{Key: "join", Title: "a new member until all keys are counted, s", Digits: 2},
			{Key: "join cpu", Title: "CPU of both members meanwhile, s", Digits: 2},
			{Key: "join memory", Title: "peak anonymous memory of the new member, MiB"},
		},
	}
}

func playManyKeys(t *runner.Trial) error {
	keys := t.Count(manyKeys, 100)
	key := func(i int) string { return string(runner.BulkKey(i)) }
	if err := runner.LoadKeys(t, keys, key, rpc.RandomValue(manyKeysValueBytes), nil); err != nil {
		return err
	}
	// These puts cause a raft snapshot. The start then replays little, and the new member gets the database.
	if err := runner.LoadRevisions(t, snapshotPuts, func(int) string { return "filler" }, nil); err != nil {
		return err
	}
	if err := runner.StopServer(t, syscall.SIGTERM); err != nil {
		return err
	}
	if err := timeStart(t, "restart", t.Server, keys); err != nil {
		return err
	}
	if err := t.Sleep(runner.WorkBehind); err != nil {
		return err
	}
	return timeJoin(t, keys)
}

// timeJoin adds a learner to the trial's server, and times the learner's first start.
func timeJoin(t *runner.Trial, keys int) error {
	learner, err := harness.NewServer(harness.Options{Kind: t.Server.Kind, Dir: t.Server.Dir + "-learner"})
	if err != nil {
		return err
	}
	defer learner.Close()
	err = t.WithConn(func(conn *grpc.ClientConn) error {
		add := &pb.MemberAddRequest{PeerURLs: []string{learner.PeerURL}, IsLearner: true}
		_, err := pb.NewClusterClient(conn).MemberAdd(t.Ctx, add)
		return err
	})
	if err != nil {
		return err
	}
	learner.SetArgs("--name", runner.MemberName(1), "--initial-cluster", runner.Cluster{t.Server, learner}.Peers(),
		"--initial-cluster-state=existing")
	// After a snapshot, etcd 3.7 may not become ready until the cluster commits another entry.
	puts, err := runner.PutProbe(t, runner.Pace{Clients: 1, PerSecond: joinPutsPerSecond}, "probe/", manyKeysValueBytes)
	if err != nil {
		return err
	}
	defer puts.Stop(t)
	leaderCPU := t.StartCPU()
	if err := timeStart(t, "join", learner, keys); err != nil {
		return err
	}
	used, err := leaderCPU()
	t.Set("join cpu", t.Values["join cpu"]+used.Seconds())
	return err
}

// timeStart launches a member, and records its costs until it has counted all keys.
func timeStart(t *runner.Trial, name string, member *harness.Server, keys int) error {
	begin := time.Now()
	if err := member.Launch(); err != nil {
		return err
	}
	memory := meter.WatchMemory(member.Pid())
	err := runner.AwaitReady(t.Ctx, member)
	peak, memoryErr := memory.Peak()
	if err := errors.Join(err, memoryErr); err != nil {
		return err
	}
	t.Set(name+" memory", peak.Anonymous)
	conn, err := member.Dial()
	if err != nil {
		return err
	}
	defer conn.Close()
	all, err := pb.NewKVClient(conn).Range(t.Ctx, &pb.RangeRequest{
		Key: []byte(runner.BulkPrefix), RangeEnd: []byte(runner.BulkEnd), CountOnly: true, Serializable: true,
	})
	if err != nil || all.Count != int64(keys) {
		return errors.Join(fmt.Errorf("%s: counted %d of %d keys", name, all.GetCount(), keys), err)
	}
	t.Set(name, time.Since(begin).Seconds())
	cpu, err := meter.CPUTime(member.Pid())
	t.Set(name+" cpu", cpu.Seconds())
	return err
}
