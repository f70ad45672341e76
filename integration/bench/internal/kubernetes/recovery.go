package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"troupe/integration/bench/internal/meter"
	"troupe/integration/bench/internal/report"
	"troupe/integration/bench/internal/runner"
	"troupe/integration/harness"
)

const (
	// recoveryLimit is how long a member gets to catch up, to compute a hash or to stop.
	recoveryLimit = 2 * time.Minute
	pollInterval  = 50 * time.Millisecond
	// caughtUp is how far a member may be behind the acknowledged writes.
	caughtUp      = 500 * time.Millisecond
	snapshotSaved = "received and saved database snapshot"
)

// recoveryFigures are the figures that trafficDuring records.
func recoveryFigures(phase string) []report.Figure {
	failed := phase + " failed"
	return append([]report.Figure{
		{Key: failed, Title: phase + ": failed writes", Target: report.AtMost(failed, 0)},
		{Key: phase + " p99", Title: phase + ": write p99, ms"},
	}, readFigures(phase, phase+": ")...)
}

// trafficDuring runs the load on some members while work runs.
func (k *kubeRun) trafficDuring(phase string, members runner.Cluster, work func(*traffic) error) error {
	f, err := k.startTraffic(members)
	if err != nil {
		return err
	}
	if k.compactor == nil {
		k.compactor = k.startCompactor(k.firstTarget)
	}
	err = work(f)
	f.finish(k.Trial)
	k.Set(phase+" failed", float64(f.failed.Load()))
	k.Set(phase+" p99", f.writes.since(0).Quantile(0.99))
	k.setReads(phase, f.reads.between(f.begin, f.end))
	return err
}

func (o Options) outageFigures(kubeSize) []report.Figure {
	return append([]report.Figure{
		{
			Key: "outage snapshots", Title: fmt.Sprintf("follower down for %.0f s: snapshots", o.down.Seconds()),
			Target: report.AtMost("outage snapshots", 0),
		},
		{Key: "outage", Title: "outage: from its start until it has caught up, s", Digits: 1},
	}, recoveryFigures(outagePhase)...)
}

// outage kills the last member and starts it again, while the API servers use the others.
func (k *kubeRun) outage() error {
	if _, err := k.members.LeadFromFirst(k.Ctx); err != nil {
		return err
	}
	others, follower := k.members[:len(k.members)-1], k.members[len(k.members)-1]
	return k.trafficDuring(outagePhase, others, func(*traffic) error {
		follower.Signal(syscall.SIGKILL)
		<-follower.Exited()
		if err := k.Sleep(k.down); err != nil {
			return err
		}
		begin := time.Now()
		if err := follower.Launch(); err != nil {
			return err
		}
		defer k.Profile(outagePhase)()
		if err := k.awaitCatchUp(follower); err != nil {
			return fmt.Errorf("%w; snapshots so far: %d", err, snapshotsSaved(follower))
		}
		k.Set("outage", time.Since(begin).Seconds())
		k.Set("outage snapshots", float64(snapshotsSaved(follower)))
		return nil
	})
}

func snapshotsSaved(s *harness.Server) int {
	return strings.Count(strings.Join(s.Log().Lines(), "\n"), snapshotSaved)
}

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

func (Options) joinFigures(size kubeSize) []report.Figure {
	who := "new member on a slow link"
	if size.replacesFollower {
		who = "a follower's replacement joins"
	}
	return append([]report.Figure{
		{Key: "join snapshots", Title: who + ": snapshots", Target: report.AtMost("join snapshots", 1)},
		{Key: "join written", Title: "join: written during the first snapshot, MB", Better: report.Neither},
		{Key: "join", Title: "join: from that snapshot until it has caught up, s", Digits: 1},
	}, recoveryFigures(joinPhase)...)
}

// join adds a member under load. If it replaces a follower, the API servers use the other members.
func (k *kubeRun) join() error {
	if !k.size.replacesFollower {
		return k.trafficDuring(joinPhase, k.members, k.addMember)
	}
	if _, err := k.members.LeadFromFirst(k.Ctx); err != nil {
		return err
	}
	return k.trafficDuring(joinPhase, k.members[:len(k.members)-1], func(f *traffic) error {
		if err := k.removeLastMember(); err != nil {
			return err
		}
		return k.addMember(f)
	})
}

// removeLastMember removes a member from the cluster. Its data stays: deleting it would stall the others' disk.
func (k *kubeRun) removeLastMember() error {
	last := len(k.members) - 1
	err := k.changeMembers(func(ctx context.Context, client pb.ClusterClient) error {
		list, err := client.MemberList(ctx, &pb.MemberListRequest{Linearizable: true})
		for _, m := range list.GetMembers() {
			if m.Name == runner.MemberName(last) {
				_, err = client.MemberRemove(ctx, &pb.MemberRemoveRequest{ID: m.ID})
			}
		}
		return err
	})
	if err != nil {
		return err
	}
	removed := k.members[last]
	k.members = k.members[:last]
	k.removed++
	removed.Close()
	return nil
}

// addMember adds a learner whose peer URL is behind a slow link, and promotes it once it has caught up.
func (k *kubeRun) addMember(f *traffic) error {
	if err := k.SetSize("join size"); err != nil {
		return err
	}
	var bytesPerSecond float64
	for _, r := range k.resources {
		bytesPerSecond += r.perSecond * float64(r.valueBytes)
	}
	transfer := time.Duration(k.joinGB * meter.Gigabyte * k.Scale / bytesPerSecond * float64(time.Second))
	learner, err := k.newMember()
	if err != nil {
		return err
	}
	link, err := newSlowLink(k.Ctx, strings.TrimPrefix(learner.PeerURL, "http://"),
		k.Values["join size"]*meter.Megabyte/transfer.Seconds())
	if err != nil {
		learner.Close()
		return err
	}
	k.Note("join: the link takes %.0f s for %.0f MB", transfer.Seconds(), k.Values["join size"])
	id, err := k.addLearner(learner, "http://"+link)
	if err == nil {
		err = k.measureJoin(f, learner, transfer)
	}
	if err == nil {
		err = k.changeMembers(func(ctx context.Context, client pb.ClusterClient) error {
			_, err := client.MemberPromote(ctx, &pb.MemberPromoteRequest{ID: id})
			return err
		})
	}
	if err != nil {
		learner.Close()
		return errors.Join(err, os.RemoveAll(learner.Dir))
	}
	k.members = append(k.members, learner)
	return nil
}

func (k *kubeRun) addLearner(learner *harness.Server, url string) (id uint64, err error) {
	name := runner.MemberName(len(k.members))
	learner.SetArgs(append(k.serverArgs(k.Trial), "--name="+name, "--initial-cluster-state=existing",
		"--initial-advertise-peer-urls="+url, "--initial-cluster="+k.members.Peers()+","+name+"="+url)...)
	err = k.changeMembers(func(ctx context.Context, client pb.ClusterClient) error {
		added, err := client.MemberAdd(ctx, &pb.MemberAddRequest{PeerURLs: []string{url}, IsLearner: true})
		id = added.GetMember().GetID()
		return err
	})
	return id, err
}

// changeMembers repeats a change, which is refused until all members have been connected for a while.
func (k *kubeRun) changeMembers(change func(context.Context, pb.ClusterClient) error) error {
	return k.WithConn(func(conn *grpc.ClientConn) error {
		return retry(k.Ctx, recoveryLimit, func(ctx context.Context) error { return change(ctx, pb.NewClusterClient(conn)) })
	})
}

func (k *kubeRun) measureJoin(f *traffic, learner *harness.Server, transfer time.Duration) error {
	begin := time.Now()
	bytesBefore := f.bytes.Load()
	if err := learner.Launch(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(k.Ctx, transfer+recoveryLimit)
	defer cancel()
	if !learner.Log().Wait(ctx, snapshotSaved) {
		return fmt.Errorf("the new member received no snapshot; its log ends with:\n%s", learner.Log().Ending())
	}
	saved := time.Now()
	k.Set("join written", float64(f.bytes.Load()-bytesBefore)/meter.Megabyte)
	k.Note("join: snapshot saved after %.0f s and %.0f MB of writes", saved.Sub(begin).Seconds(),
		k.Values["join written"])
	defer k.Profile(joinPhase)()
	if err := k.awaitCatchUp(learner); err != nil {
		return fmt.Errorf("%w; snapshots so far: %d", err, snapshotsSaved(learner))
	}
	k.Set("join", time.Since(saved).Seconds())
	k.Set("join snapshots", float64(snapshotsSaved(learner)))
	return nil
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

// restart restarts the last of the original members or its replacement, without load.
func (k *kubeRun) restart() error {
	k.stopCompactor()
	member := *k.Trial
	member.Server = k.members[min(k.size.members, len(k.members))-1]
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
