package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/harness"
)

const (
	nodesMax = 9
	// clusterStartLimit covers the first election on a busy machine.
	clusterStartLimit = time.Minute
)

// cluster is the members of one cluster, all of the same kind. It may have a single member.
type cluster []*harness.Server

// startCluster starts a member of each kind, and waits until all serve. Each member's number is appended to the
// directory in options.
func startCluster(options harness.Options, kinds ...harness.Kind) (cluster, error) {
	var c cluster
	dir := options.Dir
	for i, kind := range kinds {
		options.Kind, options.Dir = kind, fmt.Sprintf("%s-%d", dir, i+1)
		s, err := harness.NewServer(options)
		if err != nil {
			c.close()
			return nil, err
		}
		c = append(c, s)
	}
	if err := c.bootstrap(options.Args); err != nil {
		c.close()
		return nil, err
	}
	return c, nil
}

func memberName(i int) string { return fmt.Sprintf("m%d", i+1) }

// peers returns the value of --initial-cluster.
func (c cluster) peers() string {
	all := make([]string, len(c))
	for i, s := range c {
		all[i] = memberName(i) + "=" + s.PeerURL
	}
	return strings.Join(all, ",")
}

func (c cluster) bootstrap(args []string) error {
	for i, s := range c {
		s.SetArgs(append([]string{"--name", memberName(i), "--initial-cluster", c.peers()}, args...)...)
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
		if err := awaitReady(ctx, s); err != nil {
			return err
		}
	}
	return nil
}

func awaitReady(ctx context.Context, s *harness.Server) error {
	if !s.Log().Wait(ctx, harness.ReadyMessage) {
		return fmt.Errorf("%w; its log ends with:\n%s", harness.ErrNotReady, s.Log().Ending())
	}
	return nil
}

func (c cluster) close() {
	for _, s := range c {
		s.Close()
	}
}

// endpoints lists all members for the benchmark tool, which assigns its connections to them round-robin.
func (c cluster) endpoints() string {
	all := make([]string, len(c))
	for i, s := range c {
		all[i] = s.Endpoint()
	}
	return strings.Join(all, ",")
}

// sumOver adds up a reading of every member's process.
func sumOver[T time.Duration | float64](c cluster, read func(pid int) (T, error)) (T, error) {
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

// profile starts profiles of every member unless dir is empty. The returned function waits for them.
func (c cluster) profile(dir, name string) (finish func()) {
	if dir == "" {
		return func() {}
	}
	var group sync.WaitGroup
	for i, s := range c {
		t := &trial{server: s, profiles: filepath.Join(dir, s.Kind.String())}
		if len(c) > 1 {
			t.profiles += "-" + memberName(i)
		}
		group.Go(t.profile(name))
	}
	return group.Wait
}

// leadFromFirst makes the first member the leader, and returns the term.
func (c cluster) leadFromFirst(ctx context.Context) (uint64, error) {
	conns, term, err := c.connect(ctx)
	conns.close()
	return term, err
}

// connect is leadFromFirst, and also returns a connection to each member through which a write has succeeded.
func (c cluster) connect(ctx context.Context) (conns connections, term uint64, err error) {
	for _, s := range c {
		conn, err := s.Dial()
		if err != nil {
			conns.close()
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
			conns.close()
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

// startCPU returns a function that tells how much CPU time all members have used since this call.
func (c cluster) startCPU() func() (time.Duration, error) {
	before, errBefore := sumOver(c, cpuTime)
	return func() (time.Duration, error) {
		after, err := sumOver(c, cpuTime)
		return after - before, errors.Join(errBefore, err)
	}
}
