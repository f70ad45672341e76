package main

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"troupe/integration/harness"
	"troupe/integration/testpki"
)

const (
	nodesMax = 9
	// clusterStartLimit covers the first election on a busy machine.
	clusterStartLimit = time.Minute
)

// cluster is the members of one cluster, all of the same kind. It may have a single member.
type cluster []*harness.Server

// startCluster starts n members with their data under dir and waits until all serve.
func startCluster(kind harness.Kind, dir string, n int, tls bool, args []string) (cluster, error) {
	options := harness.Options{Kind: kind, Dir: filepath.Join(dir, kind.String())}
	if tls {
		options.CA = testpki.NewCA("bench")
	}
	return startMembers(options, n, args)
}

// startMembers is startCluster for any options. Each member's number is appended to their directory.
func startMembers(options harness.Options, n int, args []string) (cluster, error) {
	var c cluster
	dir := options.Dir
	for i := range n {
		options.Dir = fmt.Sprintf("%s-%d", dir, i+1)
		s, err := harness.NewServer(options)
		if err != nil {
			c.close()
			return nil, err
		}
		c = append(c, s)
	}
	if err := c.bootstrap(args); err != nil {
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
