//go:build slow

package replication

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

const (
	catchUpMetric = "troupe_wal_catchup_bytes_total"
	// beyondMemory is a number of megabytes that no member keeps in memory for one that is away. It fits the
	// segments of --max-wals, which are kept however little disk space is free.
	beyondMemory = 10
)

// writeMegabytes puts values of 1 MB.
func writeMegabytes(t *testing.T, m *clustertest.Member, n int) {
	t.Helper()
	value := strings.Repeat("v", 1e6)
	for i := range n {
		put(t, m.API, fmt.Sprint("large", i%10), value)
	}
}

// waitCaughtUp waits until a launched member is ready. It must first write the megabytes that it has missed, so its
// deadline grows with them.
func waitCaughtUp(t *testing.T, m *clustertest.Member, megabytes int) {
	t.Helper()
	const perMegabyte = 250 * time.Millisecond
	limit := clustertest.Timeout + time.Duration(megabytes)*perMegabyte
	if !m.Log().Wait(harness.Context(t, limit), harness.ReadyMessage) {
		t.Fatalf("%s has ended, or has not caught up within %v", m, limit)
	}
	m.WaitReady(t)
}

// returnsWithoutASnapshot has the last member miss some writes, with default settings but for args.
func returnsWithoutASnapshot(t *testing.T, kind harness.Kind, megabytes int, args ...string) {
	kinds := []harness.Kind{harness.Troupe, harness.Troupe, kind}
	c := clustertest.Start(t, clustertest.Options{Kinds: kinds, Args: args})
	away, others := c.Members[2], c.Members[:2]
	away.Kill(t)
	waitDisconnected(t, c, away)
	writeMegabytes(t, others[0], megabytes)
	for _, m := range others { // whoever leads next has restarted, and never heard from the member
		m.Terminate(t)
		m.Start(t)
	}
	c.Converge(t)

	away.Launch(t)
	waitCaughtUp(t, away, megabytes)
	c.Converge(t)
	read := others[0].Metric(t, catchUpMetric) + others[1].Metric(t, catchUpMetric)
	if n := away.SnapshotsReceived(t); n != 0 || read == 0 {
		t.Errorf("%d snapshots were received, and %.0f bytes read from the WAL", n, read)
	}
}

func TestCatchUp_AReturningMemberNeedsNoSnapshot(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	returnsWithoutASnapshot(t, harness.Troupe, beyondMemory)
}

// returnsBelowTheQuota has the last member miss a history of several times the quota, which the others have compacted
// as it was written. It returns that member.
func returnsBelowTheQuota(t *testing.T, kind harness.Kind, args ...string) *clustertest.Member {
	args = append(args, "--quota-backend-bytes=20000000")
	c := clustertest.Start(t, clustertest.Options{Kinds: []harness.Kind{harness.Troupe, harness.Troupe, kind}, Args: args})
	away, m := c.Members[2], c.Members[0]
	away.Kill(t)
	waitDisconnected(t, c, away)
	value := strings.Repeat("v", 500_000)
	for range 25 {
		for range 4 {
			put(t, m.API, "large", value)
		}
		for _, other := range c.Others(away) {
			clustertest.Retry(t, "compact", func(ctx context.Context) error {
				written, err := other.API.Put(ctx, &pb.PutRequest{Key: []byte("mark")})
				if err == nil {
					_, err = other.API.Compact(ctx, &pb.CompactionRequest{Revision: written.Header.Revision, Physical: true})
				}
				return err
			})
		}
	}
	away.Start(t)
	c.Converge(t)
	put(t, away.API, "after", "its return")
	if status := away.Status(t); len(status.Errors) > 0 {
		t.Errorf("with a database of %d bytes: %q", status.DbSize, status.Errors)
	}
	return away
}

func TestCatchUp_ReplayingStaysBelowTheQuota(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	if n := returnsBelowTheQuota(t, harness.Troupe).SnapshotsReceived(t); n != 0 {
		t.Errorf("%d snapshots were received", n)
	}
}

func TestCatchUp_ASmallDatabaseIsSentInPlaceOfALongLog(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	away := returnsBelowTheQuota(t, harness.Troupe, "--snapshot-catchup-entries=100", "--wal-catchup-bytes=1000000000")
	if n := away.SnapshotsReceived(t); n != 1 {
		t.Errorf("%d snapshots were received", n)
	}
}

// slowSnapshots forwards connections to a peer URL, and passes snapshots on at 160 KB/s until fast is closed.
func slowSnapshots(t *testing.T, url string, fast <-chan struct{}) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	var running sync.WaitGroup
	t.Cleanup(func() { _ = listener.Close(); running.Wait() })
	running.Go(func() {
		for in, err := listener.Accept(); err == nil; in, err = listener.Accept() {
			out, err := net.Dial("tcp", strings.TrimPrefix(url, "http://"))
			if err != nil {
				_ = in.Close()
				continue
			}
			end := func() { _ = errors.Join(in.Close(), out.Close()) }
			running.Go(func() { _, _ = io.Copy(in, out); end() })
			running.Go(func() { forwardRequests(t, out, bufio.NewReader(in), fast); end() })
			running.Go(func() { <-t.Context().Done(); end() })
		}
	})
	return "http://" + listener.Addr().String()
}

func forwardRequests(t *testing.T, out io.Writer, in *bufio.Reader, fast <-chan struct{}) {
	const snapshot = "POST /raft/snapshot"
	head, _ := in.Peek(len(snapshot))
	for slow := string(head) == snapshot; slow; {
		if _, err := io.CopyN(out, in, 16<<10); err != nil {
			return
		}
		select {
		case <-fast:
			slow = false
		case <-t.Context().Done():
			return
		case <-time.After(100 * time.Millisecond):
		}
	}
	_, _ = io.Copy(out, in)
}

// joinsWithOneSnapshot has a learner join a database of some megabytes, while others are written during the transfer.
func joinsWithOneSnapshot(t *testing.T, kind harness.Kind, database, during int, args ...string) {
	c := clustertest.Start(t, clustertest.Options{Kinds: clustertest.Of(1, harness.Troupe), Args: args})
	leader, learner, fast := c.Members[0], c.NewMember(t, kind), make(chan struct{})
	writeMegabytes(t, leader, database)
	learner.PeerURL = slowSnapshots(t, learner.Server.PeerURL, fast)
	c.Announce(t, learner, true)
	learner.Launch(t)
	if !leader.Log().Wait(harness.Context(t, clustertest.Timeout), "sending database snapshot") {
		t.Fatal("no snapshot is sent")
	}
	writeMegabytes(t, leader, during)
	close(fast)

	waitCaughtUp(t, learner, database+during)
	c.Promote(t, learner) // a learner answers no HashKV
	c.Converge(t)
	if n, read := learner.SnapshotsReceived(t), leader.Metric(t, catchUpMetric); n != 1 || read == 0 {
		t.Errorf("%d snapshots were received, and %.0f bytes read from the WAL", n, read)
	}
}

func TestCatchUp_ANewMemberNeedsOneSnapshotOnASlowLink(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	joinsWithOneSnapshot(t, harness.Troupe, beyondMemory, beyondMemory)
}
