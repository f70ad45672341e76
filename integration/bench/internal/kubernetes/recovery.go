package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"troupe/integration/bench/internal/report"
	"troupe/integration/bench/internal/runner"
	"troupe/integration/harness"
)

const (
	// recoveryLimit is how long a member gets to catch up, to compute a hash or to stop.
	recoveryLimit = 2 * time.Minute
	pollInterval  = 50 * time.Millisecond
	// caughtUp is how far a member may be behind the acknowledged writes.
	caughtUp = 500 * time.Millisecond
)

// awaitCatchUp waits until a member has every write that was acknowledged caughtUp earlier.
func (k *kubeRun) awaitCatchUp(s *harness.Server) error {
	ready, cancel := context.WithTimeout(k.Ctx, recoveryLimit)
	defer cancel()
	if err := runner.AwaitReady(ready, s); err != nil {
		return err
	}
	conn, err := s.Dial()
	if err != nil {
		return err
	}
	defer conn.Close()
	return retry(ready, recoveryLimit, func(ctx context.Context) error {
		wanted := k.revision.Load()
		time.Sleep(caughtUp)
		r, err := pb.NewKVClient(conn).Range(ctx, &pb.RangeRequest{Key: []byte("revision"), Serializable: true})
		if err == nil && r.Header.Revision < wanted {
			return fmt.Errorf("%d revisions behind", wanted-r.Header.Revision)
		}
		return err
	})
}

func (Options) hashFigures(kubeSize) []report.Figure {
	return []report.Figure{
		{Key: "hash", Title: "HashKV on all members at once, s", Digits: 1},
		{Key: "hash members", Title: "members with the same hash", Better: report.Neither},
	}
}

// compareHashes compares HashKV of all members at the current revision.
func (k *kubeRun) compareHashes() error {
	k.stopCompactor()
	// Members may answer differently at the compacted revision itself, so there must be a later one.
	var last int64
	err := k.WithConn(func(conn *grpc.ClientConn) error {
		return retry(k.Ctx, recoveryLimit, func(ctx context.Context) error {
			put, err := pb.NewKVClient(conn).Put(ctx, &pb.PutRequest{Key: []byte(hashPhase)})
			last = put.GetHeader().GetRevision()
			return err
		})
	})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(k.Ctx, recoveryLimit)
	defer cancel()
	hashes, begin := make([]harness.Hash, len(k.members)), time.Now()
	var group errgroup.Group
	for i, s := range k.members {
		group.Go(func() (err error) {
			hashes[i], err = hashAt(ctx, s, last)
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	for _, hash := range hashes {
		if hash != hashes[0] {
			return fmt.Errorf("%w: %+v", errDiverged, hashes)
		}
	}
	k.Set("hash", time.Since(begin).Seconds())
	k.Set("hash members", float64(len(hashes)))
	return nil
}

// hashAt waits until a member is up to date, and returns its HashKV at a revision; 0 is the current one.
func hashAt(ctx context.Context, s *harness.Server, revision int64) (harness.Hash, error) {
	conn, err := s.Dial()
	if err != nil {
		return harness.Hash{}, err
	}
	defer conn.Close()
	if err := awaitCurrent(ctx, conn); err != nil {
		return harness.Hash{}, err
	}
	r, err := pb.NewMaintenanceClient(conn).HashKV(ctx, &pb.HashKVRequest{Revision: revision})
	return harness.Hash{Revision: r.GetHashRevision(), Compacted: r.GetCompactRevision(), Hash: r.GetHash()}, err
}

func (Options) restartFigures(size kubeSize) []report.Figure {
	return []report.Figure{
		{Key: "restart", Title: "restart until a linearizable read, s", Digits: 1, Target: size.restart},
		{Key: "restart anonymous", Title: "restart: peak anonymous memory, MB"},
	}
}

// restart restarts the last member, without load.
func (k *kubeRun) restart() error {
	k.stopCompactor()
	member := *k.Trial
	member.Server = k.members[len(k.members)-1]
	if err := stopCleanly(&member); err != nil {
		return err
	}
	begin := time.Now()
	if err := member.Server.Launch(); err != nil {
		return err
	}
	peak := watchMemory(runner.Cluster{member.Server})
	defer func() {
		anonymous, _ := peak()
		k.Set("restart anonymous", anonymous)
	}()
	if err := awaitServing(&member); err != nil {
		return err
	}
	k.Set("restart", time.Since(begin).Seconds())
	member.Heap(restartPhase)
	return nil
}

// stopCleanly stops the server with SIGTERM, and kills it if that takes longer than recoveryLimit.
func stopCleanly(t *runner.Trial) error {
	t.Server.Signal(syscall.SIGTERM)
	select {
	case <-t.Server.Exited():
		return nil
	case <-time.After(recoveryLimit):
		t.Note("killed, because it did not stop within %v", recoveryLimit)
	case <-t.Ctx.Done():
	}
	return errors.Join(runner.StopServer(t, syscall.SIGKILL), context.Cause(t.Ctx))
}

// awaitServing waits until a launched server answers a linearizable read.
func awaitServing(t *runner.Trial) error {
	if err := runner.AwaitReady(t.Ctx, t.Server); err != nil {
		return err
	}
	return t.WithConn(func(conn *grpc.ClientConn) error { return awaitCurrent(t.Ctx, conn) })
}
