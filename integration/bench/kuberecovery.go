package main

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
func recoveryFigures(phase string) []figure {
	failed := phase + " failed"
	return []figure{
		{key: failed, title: phase + ": failed writes", target: atMost(failed, 0)},
		{key: phase + " p99", title: phase + ": write p99, ms"},
	}
}

// trafficDuring runs the load on some members while work runs.
func (k *kubeRun) trafficDuring(phase string, members cluster, work func(*traffic) error) error {
	f, err := k.startTraffic(members)
	if err != nil {
		return err
	}
	if k.compactor == nil {
		k.compactor = k.startCompactor(k.firstTarget)
	}
	err = work(f)
	f.finish(k.trial)
	k.set(phase+" failed", float64(f.failed.Load()))
	k.set(phase+" p99", f.writes.since(0).quantile(0.99))
	return err
}

func (o capacityOptions) outageFigures(kubeSize) []figure {
	return append([]figure{
		{
			key: "outage snapshots", title: fmt.Sprintf("follower down for %.0f s: snapshots", o.down.Seconds()),
			target: atMost("outage snapshots", 0),
		},
		{key: "outage", title: "outage: from its start until it has caught up, s", digits: 1},
	}, recoveryFigures(outagePhase)...)
}

// outage kills the last member and starts it again, while the API servers use the others.
func (k *kubeRun) outage() error {
	if _, err := k.members.leadFromFirst(k.ctx); err != nil {
		return err
	}
	others, follower := k.members[:len(k.members)-1], k.members[len(k.members)-1]
	return k.trafficDuring(outagePhase, others, func(*traffic) error {
		follower.Signal(syscall.SIGKILL)
		<-follower.Exited()
		if err := k.rest(k.down); err != nil {
			return err
		}
		begin := time.Now()
		if err := follower.Launch(); err != nil {
			return err
		}
		defer k.profile(outagePhase)()
		if err := k.awaitCatchUp(follower); err != nil {
			return fmt.Errorf("%w; snapshots so far: %d", err, snapshotsSaved(follower))
		}
		k.set("outage", time.Since(begin).Seconds())
		k.set("outage snapshots", float64(snapshotsSaved(follower)))
		return nil
	})
}

func snapshotsSaved(s *harness.Server) int {
	return strings.Count(strings.Join(s.Log().Lines(), "\n"), snapshotSaved)
}

// awaitCatchUp waits until a member has every write that was acknowledged caughtUp earlier.
func (k *kubeRun) awaitCatchUp(s *harness.Server) error {
	ready, cancel := context.WithTimeout(k.ctx, recoveryLimit)
	defer cancel()
	if err := awaitReady(ready, s); err != nil {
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

func (capacityOptions) joinFigures(kubeSize) []figure {
	return append([]figure{
		{key: "join snapshots", title: "new member on a slow link: snapshots", target: atMost("join snapshots", 1)},
		{key: "join written", title: "join: written during the first snapshot, MB", better: neither},
		{key: "join", title: "join: from that snapshot until it has caught up, s", digits: 1},
	}, recoveryFigures(joinPhase)...)
}

// join adds a learner whose peer URL is behind a slow link, and promotes it once it has caught up.
func (k *kubeRun) join() error {
	if err := k.setSize("join size"); err != nil {
		return err
	}
	var bytesPerSecond float64
	for _, r := range k.resources {
		bytesPerSecond += r.perSecond * float64(r.valueBytes)
	}
	transfer := time.Duration(k.joinGB * gigabyte * k.scale / bytesPerSecond * float64(time.Second))
	learner, err := k.newMember()
	if err != nil {
		return err
	}
	link, err := newSlowLink(k.ctx, strings.TrimPrefix(learner.PeerURL, "http://"),
		k.values["join size"]*megabyte/transfer.Seconds())
	if err != nil {
		learner.Close()
		return err
	}
	k.note("join: the link takes %.0f s for %.0f MB", transfer.Seconds(), k.values["join size"])
	id, err := k.addLearner(learner, "http://"+link)
	if err == nil {
		err = k.trafficDuring(joinPhase, k.members, func(f *traffic) error { return k.measureJoin(f, learner, transfer) })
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
	name := memberName(len(k.members))
	learner.SetArgs(append(k.serverArgs(k.trial), "--name="+name, "--initial-cluster-state=existing",
		"--initial-advertise-peer-urls="+url, "--initial-cluster="+k.members.peers()+","+name+"="+url)...)
	err = k.changeMembers(func(ctx context.Context, client pb.ClusterClient) error {
		added, err := client.MemberAdd(ctx, &pb.MemberAddRequest{PeerURLs: []string{url}, IsLearner: true})
		id = added.GetMember().GetID()
		return err
	})
	return id, err
}

// changeMembers repeats a change, which is refused until all members have been connected for a while.
func (k *kubeRun) changeMembers(change func(context.Context, pb.ClusterClient) error) error {
	return k.withConn(func(conn *grpc.ClientConn) error {
		return retry(k.ctx, recoveryLimit, func(ctx context.Context) error { return change(ctx, pb.NewClusterClient(conn)) })
	})
}

func (k *kubeRun) measureJoin(f *traffic, learner *harness.Server, transfer time.Duration) error {
	if err := learner.Launch(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(k.ctx, transfer+recoveryLimit)
	defer cancel()
	if !learner.Log().Wait(ctx, snapshotSaved) {
		return fmt.Errorf("the new member received no snapshot; its log ends with:\n%s", learner.Log().Ending())
	}
	saved := time.Now()
	k.set("join written", float64(f.bytes.Load())/megabyte)
	k.note("join: snapshot saved after %.0f s and %.0f MB of writes", saved.Sub(f.begin).Seconds(),
		k.values["join written"])
	defer k.profile(joinPhase)()
	if err := k.awaitCatchUp(learner); err != nil {
		return fmt.Errorf("%w; snapshots so far: %d", err, snapshotsSaved(learner))
	}
	k.set("join", time.Since(saved).Seconds())
	k.set("join snapshots", float64(snapshotsSaved(learner)))
	return nil
}

func (capacityOptions) hashFigures(kubeSize) []figure {
	return []figure{
		{key: "hash", title: "HashKV on all members at once, s", digits: 1},
		{key: "hash members", title: "members with the same hash", better: neither},
	}
}

// compareHashes compares HashKV of all members at the current revision.
func (k *kubeRun) compareHashes() error {
	k.stopCompactor()
	// Members may answer differently at the compacted revision itself, so there must be a later one.
	var last int64
	err := k.withConn(func(conn *grpc.ClientConn) error {
		return retry(k.ctx, recoveryLimit, func(ctx context.Context) error {
			put, err := pb.NewKVClient(conn).Put(ctx, &pb.PutRequest{Key: []byte(hashPhase)})
			last = put.GetHeader().GetRevision()
			return err
		})
	})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(k.ctx, recoveryLimit)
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
	k.set("hash", time.Since(begin).Seconds())
	k.set("hash members", float64(len(hashes)))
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

func (capacityOptions) restartFigures(size kubeSize) []figure {
	return []figure{
		{key: "restart", title: "restart until a linearizable read, s", digits: 1, target: size.restart},
		{key: "restart anonymous", title: "restart: peak anonymous memory, MB"},
	}
}

// restart restarts the last of the original members, without load.
func (k *kubeRun) restart() error {
	k.stopCompactor()
	member := *k.trial
	member.server = k.members[k.size.members-1]
	if err := stopCleanly(&member); err != nil {
		return err
	}
	begin := time.Now()
	if err := member.server.Launch(); err != nil {
		return err
	}
	peak := cluster{member.server}.watchMemory()
	defer func() { k.set("restart anonymous", peak()) }()
	if err := awaitServing(&member); err != nil {
		return err
	}
	k.set("restart", time.Since(begin).Seconds())
	member.heap(restartPhase)
	return nil
}

// stopCleanly stops the server with SIGTERM, and kills it if that takes longer than recoveryLimit.
func stopCleanly(t *trial) error {
	t.server.Signal(syscall.SIGTERM)
	select {
	case <-t.server.Exited():
		return nil
	case <-time.After(recoveryLimit):
		t.note("killed, because it did not stop within %v", recoveryLimit)
	case <-t.ctx.Done():
	}
	return errors.Join(stopServer(t, syscall.SIGKILL), context.Cause(t.ctx))
}

// awaitServing waits until a launched server answers a linearizable read.
func awaitServing(t *trial) error {
	if err := awaitReady(t.ctx, t.server); err != nil {
		return err
	}
	return t.withConn(func(conn *grpc.ClientConn) error { return awaitCurrent(t.ctx, conn) })
}
