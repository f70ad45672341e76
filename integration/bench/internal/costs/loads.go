package costs

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"troupe/integration/bench/internal/meter"
	"troupe/integration/bench/internal/pipeline"
	"troupe/integration/bench/internal/rpc"
	"troupe/integration/bench/internal/runner"
	"troupe/integration/harness"
)

const (
	keysPerMegabyte = int(meter.Megabyte) / runner.BulkValueBytes
	// watchConnectionsMax are shared by the watch streams.
	watchConnectionsMax = 50
	// With more streams, only one connection puts. etcd would time out before it has served a full pipeline.
	fullPipelineStreamsMax = 100
	loginClients           = 4
	compactedKeys          = 10_000
)

// load is a row of the table.
type load struct {
	name, unit string
	// units is the amount of work at scale 1.
	units int
	// members is 1 if it is not set.
	members int
	tls     bool
	args    []string
	// timed says that run also calls setLatencies.
	timed bool
	// run prepares the cluster, and calls measure once.
	run func(t *trial) error
}

var loads = slices.Concat(workloads, operations)

var workloads = []load{
	{name: "pipeline-write", unit: "a guarded write on three members, TLS", units: 30_000, members: 3, tls: true,
		run: calls(pipeline.Guarded)},
	{name: "pipeline-read", unit: "a linearizable read on three members, TLS", units: 60_000, members: 3, tls: true,
		run: calls(pipeline.Get)},
	{name: "watchers-1", unit: "a put with one watcher", units: 40_000, run: watchers{1, 1}.run},
	{name: "watchers-10", unit: "a put with 10 watch streams", units: 20_000, run: watchers{10, 1}.run},
	{name: "watchers-500", unit: "a put with 500 watch streams", units: 2000, run: watchers{500, 1}.run},
	{name: "watchers-500-shared", unit: "a put with 500 watches on one stream", units: 2000, run: watchers{1, 500}.run},
	{name: "json-1", unit: "a put with one watcher on JSON", units: 20_000, run: jsonWatchers(1).run},
	{name: "json-10", unit: "a put with 10 watchers on JSON", units: 5000, run: jsonWatchers(10).run},
	{name: "json-500", unit: "a put with 500 watchers on JSON", units: 300, run: jsonWatchers(500).run},
	{name: "progress", unit: "a progress request, with a put for every four", units: 4000, timed: true,
		run: askProgressBesidePuts},
	{name: "lists", unit: "a list of 10 MB, TLS", units: 60, tls: true, run: list(10).run},
	{name: "lists-100", unit: "a list of 100 MB, TLS", units: 8, tls: true, run: list(100).run},
	{name: "lists-json", unit: "a list of 20,000 values of 200 bytes on JSON", units: 10, run: listJSON},
	{name: "gets-spread", unit: "a get among 100 MB of values of 1 KiB", units: 30_000, run: getSpread},
	{name: "gets-large", unit: "a get of one value of 1 MiB, 100 clients", units: 1000, run: getLarge},
	{name: "logins", unit: "a login with a password", units: 20, run: logIn},
	{name: "compaction", unit: "compacting 1,000 old versions", units: 100, run: compact},
	{name: "compaction-kubernetes", unit: "the same in Kubernetes' data", units: 17, run: compactKubernetes},
	{name: "snapshot-save", unit: "1 MB of a snapshot for a client", units: 100, run: saveSnapshot},
	{name: "snapshot-send", unit: "1 MB of a snapshot for a new member", units: 100, run: sendSnapshot,
		args: []string{"--snapshot-count=10", "--snapshot-catchup-entries=10"}},
}

func calls(call pipeline.Load) func(*trial) error {
	return func(t *trial) error {
		callers, err := pipeline.DialFull(t.Ctx, t.Server.Endpoint(), t.Server.TLS)
		if err != nil {
			return err
		}
		defer callers.Close()
		return t.measure(func() error {
			_, err := callers.Run(t.Ctx, call, t.units)
			return err
		})
	}
}

// watchers all watch every key of a full pipeline of puts, and must get each event once and in order.
type watchers struct{ streams, watchesEach int }

func (w watchers) run(t *trial) error {
	callers, err := pipeline.DialFull(t.Ctx, t.Server.Endpoint(), t.Server.TLS)
	if err != nil {
		return err
	}
	defer callers.Close()
	revision, err := runner.Revision(t.Trial)
	if err != nil {
		return err
	}
	conns, err := rpc.Dial(t.Server, min(w.streams, watchConnectionsMax))
	if err != nil {
		return err
	}
	defer conns.Close()
	group, ctx := errgroup.WithContext(t.Ctx)
	for i := range w.streams {
		stream, err := w.open(ctx, conns.At(i))
		if err != nil {
			return err
		}
		group.Go(func() error {
			return rpc.ReceiveAll(stream.Receive, w.watchesEach, revision+1, revision+int64(t.units))
		})
	}
	if w.streams > fullPipelineStreamsMax {
		callers = callers[:1]
	}
	return t.measurePuts(ctx, callers, group)
}

// measurePuts ends when the watchers in the group have had all events.
func (t *trial) measurePuts(ctx context.Context, callers pipeline.Full, group *errgroup.Group) error {
	return t.measure(func() error {
		group.Go(func() error {
			_, err := callers.Run(ctx, pipeline.Put, t.units)
			return err
		})
		return group.Wait()
	})
}

// open returns a stream whose watches have been created.
func (w watchers) open(ctx context.Context, conn *grpc.ClientConn) (*rpc.WatchStream, error) {
	stream, err := rpc.OpenWatchStream(ctx, conn)
	if err != nil {
		return nil, err
	}
	for range w.watchesEach {
		if err := stream.Create(pipeline.FullPrefix, pipeline.FullEnd, 0); err != nil {
			return nil, err
		}
		response, err := stream.Receive()
		if err != nil {
			return nil, err
		}
		if !response.Created || response.Canceled {
			return nil, fmt.Errorf("a new watch has received %+v", response)
		}
	}
	return stream, nil
}

func logIn(t *trial) error {
	const root, password = "root", "password"
	err := t.WithConn(func(conn *grpc.ClientConn) error {
		auth := pb.NewAuthClient(conn)
		_, errUser := auth.UserAdd(t.Ctx, &pb.AuthUserAddRequest{Name: root, Password: password})
		_, errGrant := auth.UserGrantRole(t.Ctx, &pb.AuthUserGrantRoleRequest{User: root, Role: root})
		_, errEnable := auth.AuthEnable(t.Ctx, &pb.AuthEnableRequest{})
		return errors.Join(errUser, errGrant, errEnable)
	})
	if err != nil {
		return err
	}
	return t.measureCalls(loginClients, t.units, func(ctx context.Context, conn *grpc.ClientConn) error {
		_, err := pb.NewAuthClient(conn).Authenticate(ctx, &pb.AuthenticateRequest{Name: root, Password: password})
		return err
	})
}

func compact(t *trial) error {
	key := func(i int) string { return fmt.Sprintf("key/%05d", i%compactedKeys) }
	if err := runner.LoadKeys(t.Trial, compactedKeys+1000*t.units, key, rpc.RandomValue(rpc.ValueBytes), nil); err != nil {
		return err
	}
	revision, err := runner.Revision(t.Trial)
	if err != nil {
		return err
	}
	return t.measureCompaction(revision)
}

func (t *trial) measureCompaction(revision int64) error {
	return t.measureCalls(1, 1, func(ctx context.Context, conn *grpc.ClientConn) error {
		return rpc.Compact(ctx, pb.NewKVClient(conn), revision)
	})
}

func saveSnapshot(t *trial) error {
	if err := runner.LoadBulk(t.Trial, t.units*keysPerMegabyte); err != nil {
		return err
	}
	return t.measureCalls(1, 1, func(ctx context.Context, conn *grpc.ClientConn) error {
		stream, err := pb.NewMaintenanceClient(conn).Snapshot(ctx, &pb.SnapshotRequest{})
		received := 0
		for err == nil {
			var part *pb.SnapshotResponse
			part, err = stream.Recv()
			received += len(part.GetBlob())
		}
		if !errors.Is(err, io.EOF) {
			return err
		}
		return requireMegabytes(received, t.units)
	})
}

// sendSnapshot counts both the leader and the new member, with its start.
func sendSnapshot(t *trial) error {
	if err := runner.LoadBulk(t.Trial, t.units*keysPerMegabyte); err != nil {
		return err
	}
	learner, err := harness.NewServer(harness.Options{Kind: t.Server.Kind, Dir: t.Server.Dir + "-learner"})
	if err != nil {
		return err
	}
	defer learner.Close()
	err = t.measureCalls(1, 1, func(ctx context.Context, conn *grpc.ClientConn) error {
		add := &pb.MemberAddRequest{PeerURLs: []string{learner.PeerURL}, IsLearner: true}
		if _, err := pb.NewClusterClient(conn).MemberAdd(ctx, add); err != nil {
			return err
		}
		t.members = append(t.members, learner)
		learner.SetArgs("--name", runner.MemberName(1), "--initial-cluster", t.members.Peers(),
			"--initial-cluster-state=existing")
		if err := learner.Launch(); err != nil {
			return err
		}
		return runner.AwaitReady(ctx, learner)
	})
	if err != nil {
		return err
	}
	metrics, err := rpc.Scrape(learner.HTTPClient(), learner.HTTPURL())
	for series, count := range metrics {
		if strings.HasPrefix(series, "etcd_network_snapshot_receive_success") && count > 0 {
			return nil
		}
	}
	return errors.Join(errors.New("the new member reports no snapshot"), err)
}

// measureCalls measures n calls to the leader from so many clients.
func (t *trial) measureCalls(clients, n int, call func(context.Context, *grpc.ClientConn) error) error {
	return t.measure(func() error {
		return rpc.Parallel(t.Ctx, t.Server, clients, n, func(ctx context.Context, conn *grpc.ClientConn, _ int) error {
			return call(ctx, conn)
		})
	})
}

func requireMegabytes(received, megabytes int) error {
	if received < megabytes*meter.Megabyte {
		return fmt.Errorf("received %d bytes of %d MB", received, megabytes)
	}
	return nil
}
