package runner

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/bench/internal/meter"
	"troupe/integration/bench/internal/rpc"
	"troupe/integration/harness"
)

// clusterStartLimit covers the first election on a busy machine.
const clusterStartLimit = time.Minute

// Cluster is the members of one cluster, all of the same kind. It may have a single member.
type Cluster []*harness.Server

// StartCluster starts a member of each kind, and waits until all serve. Each member's number is appended to the
// directory in options.
func StartCluster(options harness.Options, kinds ...harness.Kind) (Cluster, error) {
	return StartClusterAt(options, func(s *harness.Server) string { return s.PeerURL }, kinds...)
}

// StartClusterAt is StartCluster for members that advertise other peer URLs than they listen on.
func StartClusterAt(options harness.Options, peerURL func(*harness.Server) string, kinds ...harness.Kind) (
	Cluster, error) {
	var c Cluster
	dir := options.Dir
	for i, kind := range kinds {
		options.Kind, options.Dir = kind, fmt.Sprintf("%s-%d", dir, i+1)
		s, err := harness.NewServer(options)
		if err != nil {
			c.Close()
			return nil, err
		}
		c = append(c, s)
	}
	if err := c.bootstrap(options.Args, peerURL); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// MemberName returns m1 for index 0, and so on.
func MemberName(i int) string { return fmt.Sprintf("m%d", i+1) }

// Peers returns the value of --initial-cluster.
func (c Cluster) Peers() string {
	return c.peersAt(func(s *harness.Server) string { return s.PeerURL })
}

func (c Cluster) peersAt(peerURL func(*harness.Server) string) string {
	all := make([]string, len(c))
	for i, s := range c {
		all[i] = MemberName(i) + "=" + peerURL(s)
	}
	return strings.Join(all, ",")
}

func (c Cluster) bootstrap(args []string, peerURL func(*harness.Server) string) error {
	for i, s := range c {
		s.SetArgs(append([]string{"--name", MemberName(i), "--initial-cluster", c.peersAt(peerURL),
			"--initial-advertise-peer-urls", peerURL(s)}, args...)...)
		start := s.Launch
		if i == len(c)-1 {
			start = s.Run // also waits for the cluster version
		}
		if err := start(); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), clusterStartLimit)
	defer cancel()
	for _, s := range c {
		if err := AwaitReady(ctx, s); err != nil {
			return err
		}
	}
	return nil
}

// AwaitReady waits until a server logs that it is ready.
func AwaitReady(ctx context.Context, s *harness.Server) error {
	if !s.Log().Wait(ctx, harness.ReadyMessage) {
		return fmt.Errorf("%w; its log ends with:\n%s", harness.ErrNotReady, s.Log().Ending())
	}
	return nil
}

// Close stops every member.
func (c Cluster) Close() {
	for _, s := range c {
		s.Close()
	}
}

// Endpoints lists all members for the benchmark tool, which assigns its connections to them round-robin.
func (c Cluster) Endpoints() string {
	all := make([]string, len(c))
	for i, s := range c {
		all[i] = s.Endpoint()
	}
	return strings.Join(all, ",")
}

// WatchMemory samples the sum of the members' memory.
func (c Cluster) WatchMemory() *meter.MemoryWatch {
	pids := make([]int, len(c))
	for i, s := range c {
		pids[i] = s.Pid()
	}
	return meter.WatchMemory(pids...)
}

// SumOver adds up a reading of every member's process.
func SumOver[T time.Duration | float64](c Cluster, read func(pid int) (T, error)) (T, error) {
	var sum T
	for _, s := range c {
		value, err := read(s.Pid())
		if err != nil {
			return 0, err
		}
		sum += value
	}
	return sum, nil
}

// Profile starts profiles of every member unless dir is empty. The returned function waits for them.
func (c Cluster) Profile(dir, name string) (finish func()) {
	if dir == "" {
		return func() {}
	}
	var group sync.WaitGroup
	for i, s := range c {
		t := &Trial{Server: s, Profiles: filepath.Join(dir, s.Kind.String())}
		if len(c) > 1 {
			t.Profiles += "-" + MemberName(i)
		}
		group.Go(t.Profile(name))
	}
	return group.Wait
}

// LeadFromFirst makes the first member the leader, and returns the term.
func (c Cluster) LeadFromFirst(ctx context.Context) (uint64, error) {
	conns, term, err := c.Connect(ctx)
	conns.Close()
	return term, err
}

// Connect is LeadFromFirst, and also returns a connection to each member through which a write has succeeded.
func (c Cluster) Connect(ctx context.Context) (conns rpc.Connections, term uint64, err error) {
	for _, s := range c {
		conn, err := s.Dial()
		if err != nil {
			conns.Close()
			return nil, 0, err
		}
		conns = append(conns, conn)
	}
	ctx, cancel := context.WithTimeout(ctx, clusterStartLimit)
	defer cancel()
	for ; ; time.Sleep(10 * time.Millisecond) {
		var failed error
		for _, conn := range conns {
			_, err := pb.NewKVClient(conn).Put(ctx, &pb.PutRequest{Key: []byte("leader")})
			failed = errors.Join(failed, err)
		}
		status, err := pb.NewMaintenanceClient(conns[0]).Status(ctx, &pb.StatusRequest{})
		if err != nil {
			conns.Close()
			return nil, 0, fmt.Errorf("move the leader: %w", errors.Join(err, failed))
		}
		if failed == nil && status.Leader == status.Header.MemberId {
			return conns, status.RaftTerm, nil
		}
		for _, conn := range conns[1:] {
			// Followers refuse. The next iteration checks the outcome.
			_, _ = pb.NewMaintenanceClient(conn).MoveLeader(ctx, &pb.MoveLeaderRequest{TargetID: status.Header.MemberId})
		}
	}
}

// StartCPU returns a function that tells how much CPU time all members have used since this call.
func (c Cluster) StartCPU() func() (time.Duration, error) {
	before, errBefore := SumOver(c, meter.CPUTime)
	return func() (time.Duration, error) {
		after, err := SumOver(c, meter.CPUTime)
		return after - before, errors.Join(errBefore, err)
	}
}
