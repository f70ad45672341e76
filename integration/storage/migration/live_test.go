//go:build compat

package migration

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
	"troupe/integration/testpki"
)

var plaintext = flag.Bool("migration.plaintext", false, "run all scenarios without TLS")

// A quick restart catches up from the raft log; a member that misses entriesForSnapshot entries needs a snapshot.
var serverArgs = []string{"--snapshot-count=100", "--snapshot-catchup-entries=300", "--bcrypt-cost=4"}

const (
	entriesForSnapshot = 800
	leaseTTL           = 3600
)

// The scenarios mostly wait, so they all run at once; t.Parallel would run only one per core.
func TestMigration(t *testing.T) {
	_, err := harness.BinaryPath(harness.Troupe) // build it before loaded clusters compete with the compiler
	must(t, err)
	var scenarios sync.WaitGroup
	suffix, ca := " with mutual TLS", testpki.NewCA("ca")
	if *plaintext {
		suffix, ca = "", nil
	}
	scenarios.Go(func() { t.Run("remove and add"+suffix, func(t *testing.T) { removeAndAdd(t, ca) }) })
	scenarios.Go(func() { t.Run("back by remove and add"+suffix, func(t *testing.T) { removeAndAddBack(t, ca) }) })
	scenarios.Go(func() { t.Run("swap binaries"+suffix, func(t *testing.T) { swapBinaries(t, ca) }) })
	scenarios.Go(func() { t.Run("from etcd 3.6", fromEtcd36) })
	scenarios.Go(func() { t.Run("from etcd 3.5 and back"+suffix, func(t *testing.T) { fromEtcd35AndBack(t, ca) }) })
	scenarios.Go(func() { t.Run("from etcd 3.5 for good", fromEtcd35ForGood) })
	scenarios.Wait()
}

// Each replacement waits until the members have been connected for 5 s, so each direction has its own cluster.
func removeAndAdd(t *testing.T, ca *testpki.CA) {
	g := begin(t, harness.Etcd, ca)
	g.replaceAll(harness.Troupe)
	g.load.Check(t)
}

func removeAndAddBack(t *testing.T, ca *testpki.CA) {
	g := begin(t, harness.Etcd, ca)
	for _, m := range g.Members {
		m.Swap(t, harness.Troupe)
	}
	g.replaceAll(harness.Etcd)
	g.load.Check(t)
}

// replaceAll removes the members in turn and adds one of the given kind for each. The first newcomer can get its
// snapshot only from the other kind. The second joins as a learner.
func (g *migration) replaceAll(kind harness.Kind) {
	g.AdvanceLog(g.t, entriesForSnapshot)
	for i, old := range slices.Clone(g.Members) {
		var m *clustertest.Member
		g.Remove(g.t, old)
		if i == 1 {
			m = g.AddLearner(g.t, kind)
			g.Promote(g.t, m)
		} else {
			m = g.Add(g.t, kind)
		}
		m.WaitSnapshots(g.t, 1)
		g.checkStage()
	}
}

func swapBinaries(t *testing.T, ca *testpki.CA) {
	g := begin(t, harness.Etcd, ca)
	for _, kind := range []harness.Kind{harness.Troupe, harness.Etcd} {
		g.restartFromSnapshot(g.Members[0], kind)
		g.swap(g.Members[1], kind)
		g.MoveLeader(t, g.Members[2]) // the last one hands its leadership to the other kind as it stops
		g.swap(g.Members[2], kind)
	}
	g.load.Check(t)
}

func fromEtcd36(t *testing.T) {
	g := begin(t, harness.Etcd36, nil)
	g.restartFromSnapshot(g.Members[0], harness.Troupe)
	g.swap(g.Members[1], harness.Troupe)
	g.restartFromSnapshot(g.Members[2], harness.Etcd36)
	g.waitVersion("3.6.0")
	g.swap(g.Members[2], harness.Troupe)
	g.waitVersion("3.7.0")
	g.load.Check(t)
}

// migration is a three-member cluster under load, with a lease that must survive.
type migration struct {
	*clustertest.Cluster
	t     *testing.T
	load  *clustertest.Workload
	lease int64
}

func begin(t *testing.T, kind harness.Kind, ca *testpki.CA) *migration {
	c := clustertest.Start(t, clustertest.Options{
		Kinds: clustertest.Of(3, kind), Args: serverArgs, CA: ca, SoundFiles: true,
	})
	return underLoad(t, c)
}

func underLoad(t *testing.T, c *clustertest.Cluster) *migration {
	g := &migration{Cluster: c, t: t, load: c.StartWorkload(t, 1)}
	clustertest.Retry(t, "put a leased key", func(ctx context.Context) error {
		api := c.Leader(t).API
		granted, err := api.LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: leaseTTL})
		if err != nil {
			return err
		}
		g.lease = granted.ID
		_, err = api.Put(ctx, &pb.PutRequest{Key: []byte("leased"), Lease: g.lease})
		return err
	})
	g.checkStage()
	return g
}

func (g *migration) swap(m *clustertest.Member, kind harness.Kind) {
	m.Swap(g.t, kind)
	g.checkStage()
}

// restartFromSnapshot restarts a member as the given kind, so far behind that it needs a snapshot. No other member may
// be of that kind, so the snapshot crosses implementations whoever leads.
func (g *migration) restartFromSnapshot(m *clustertest.Member, kind harness.Kind) {
	m.Terminate(g.t)
	g.AdvanceLog(g.t, entriesForSnapshot)
	m.UseKind(g.t, kind)
	m.Start(g.t)
	m.WaitSnapshots(g.t, 1)
	g.checkStage()
}

// checkStage lets each kind lead in turn. Every member must serve the workload and the lease, with equal hashes. It
// ends with a compaction, which the next stage inherits.
func (g *migration) checkStage() {
	led := map[harness.Kind]bool{}
	for _, leader := range g.Members {
		if led[leader.Kind] {
			continue
		}
		led[leader.Kind] = true
		g.MoveLeader(g.t, leader)
		g.load.Progress(g.t, 5)
		for _, m := range g.Members {
			g.checkLease(m)
		}
		g.t.Logf("%v led by %s: %+v", g.Members, leader.Name, g.Converge(g.t))
	}
	g.load.Compact(g.t)
}

func (g *migration) checkLease(m *clustertest.Member) {
	clustertest.Retry(g.t, "renew the lease through "+m.String(), func(ctx context.Context) error {
		ctx, err := g.AsRoot(ctx, m.API)
		if err != nil {
			return err
		}
		stream, err := m.API.LeaseKeepAlive(ctx)
		if err != nil {
			return err
		}
		if err := stream.Send(&pb.LeaseKeepAliveRequest{ID: g.lease}); err != nil {
			return err
		}
		renewed, err := stream.Recv()
		if err != nil {
			return err
		}
		left, err := m.API.LeaseTimeToLive(ctx, &pb.LeaseTimeToLiveRequest{ID: g.lease, Keys: true})
		if err == nil && (renewed.TTL != leaseTTL || left.TTL <= 0 || len(left.Keys) != 1) {
			g.t.Fatalf("lease through %s: renewal %v, time to live %v", m, renewed, left)
		}
		return err
	})
}

// waitVersion waits until every member reports the cluster version and storage version.
func (g *migration) waitVersion(want string) {
	for _, m := range g.Members {
		clustertest.Retry(g.t, m.String()+" reports version "+want, func(context.Context) error {
			_, page := m.Page(g.t, "/version")
			if !strings.Contains(page, `"etcdcluster":"`+want) || !strings.Contains(page, `"storage":"`+want) {
				return fmt.Errorf("/version is %s", page)
			}
			return nil
		})
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
