//go:build slow

package replication

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rs/zerolog"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/cmd/node"
	"troupe/integration/clustertest"
	"troupe/integration/harness"
	"troupe/proto"
	"troupe/raftactor"
	"troupe/raftactor/disk"
)

// diskMember is a whole member in this process, so that the test can stall its WAL's disk without being root.
type diskMember struct {
	*clustertest.Member
	disk *harness.StallingDisk
	stop func()
	// applying is held to keep committed entries from the store.
	applying sync.Mutex
	store    raftactor.Machine
}

func (m *diskMember) Apply(b *proto.Batch) error {
	m.applying.Lock()
	defer m.applying.Unlock()
	return m.store.Apply(b)
}

func startWithDisks(t *testing.T, election time.Duration) (members []*diskMember) {
	c := clustertest.New(t, clustertest.Options{})
	for _, reserved := range c.Members {
		m, cfg := &diskMember{Member: reserved, disk: &harness.StallingDisk{Disk: disk.OS()}}, node.Default()
		urls, err := node.ParseURLs(m.URL + "," + m.PeerURL)
		check(t, err)
		cfg.Name, cfg.DataDir, cfg.InitialCluster, cfg.Election = m.Name, m.Dir, c.InitialCluster(), election
		cfg.ListenClientURLs, cfg.AdvertiseClientURLs = urls[:1], urls[:1]
		cfg.ListenPeerURLs, cfg.AdvertisePeerURLs = urls[1:], urls[1:]
		ctx, cancel := context.WithCancel(context.Background())
		ended := make(chan error, 1)
		seams := node.Seams{Log: zerolog.Nop(), Disk: m.disk, Machine: func(store raftactor.Machine) raftactor.Machine {
			m.store = store
			return m
		}}
		go func() { ended <- node.Run(ctx, cfg, seams) }()
		m.stop = sync.OnceFunc(func() {
			m.disk.Set(false)
			cancel()
			select {
			case err := <-ended:
				if err != nil {
					t.Error(err)
				}
			case <-time.After(clustertest.Timeout):
				t.Errorf("%s did not stop", m)
			}
		})
		t.Cleanup(m.stop)
		members = append(members, m)
	}
	for _, m := range members {
		put(t, m.API, "k", "v")
		m.ID = m.Status(t).Header.MemberId
	}
	return members
}

// split waits until the members follow one of themselves.
func split(t *testing.T, members []*diskMember) (leader *diskMember, followers []*diskMember) {
	t.Helper()
	var plain []*clustertest.Member
	for _, m := range members {
		plain = append(plain, m.Member)
	}
	i := slices.Index(plain, clustertest.LeaderAmong(t, plain...))
	return members[i], slices.Delete(slices.Clone(members), i, i+1)
}

func (m *diskMember) wantStallShown(t *testing.T) {
	t.Helper()
	harness.Eventually(t, clustertest.Timeout, "/readyz names the disk", func() error {
		if status, page := harness.Page(t, m.URL+"/readyz"); status == http.StatusOK || !strings.Contains(page, "stalled") {
			return fmt.Errorf("%d %s", status, page)
		}
		return nil
	})
	if status, page := harness.Page(t, m.URL+"/livez"); status != http.StatusOK {
		t.Errorf("/livez: %d %s", status, page)
	}
}

// etcd-io/etcd#13527. The member must also show that its disk is the cause (#13340).
func TestALeaderWithAStalledDiskStepsDown(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	old, others := split(t, startWithDisks(t, time.Second))
	old.disk.Set(true)
	put(t, others[0].API, "k", "stalls the leader")
	split(t, others)
	put(t, others[1].API, "k", "new")
	old.wantStallShown(t)
	harness.Eventually(t, clustertest.Timeout, "it steps down", func() error {
		if old.Metric(t, "etcd_server_is_leader") != 0 {
			return errors.New("it leads")
		}
		return nil
	})
	read := &pb.RangeRequest{Key: []byte("k")}
	if r, err := old.API.Range(harness.Context(t, clustertest.Timeout), read); err == nil {
		t.Fatalf("it served a linearizable read: %v", r)
	}
	old.disk.Set(false)
	clustertest.Retry(t, "read after the stall", func(ctx context.Context) error {
		r, err := old.API.Range(ctx, read)
		if err == nil && string(r.Kvs[0].Value) != "new" {
			t.Fatalf("stale read: %v", r)
		}
		return err
	})
}

// etcd-io/etcd#14758: a positive TTL means that the keys are still there, on every member.
func TestALaggingLeaderDoesNotRenewARevokedLease(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	leader, followers := split(t, startWithDisks(t, 5*time.Second))
	ctx := harness.Context(t, clustertest.Timeout)
	lease, err := leader.API.LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: 600})
	check(t, err)
	renewals, err := leader.API.LeaseKeepAlive(ctx)
	check(t, err)
	leader.applying.Lock()
	_, err = followers[0].API.LeaseRevoke(ctx, &pb.LeaseRevokeRequest{ID: lease.ID})
	time.AfterFunc(time.Second, leader.applying.Unlock) // time for a wrong answer to leave
	check(t, errors.Join(err, renewals.Send(&pb.LeaseKeepAliveRequest{ID: lease.ID})))
	if r, err := renewals.Recv(); err != nil || r.TTL != 0 {
		t.Errorf("renewal: %v, %v", r, err)
	}
}

// etcd-io/etcd#14501. The follower's sync never returns, so a write that waited for it in any way would fail.
func TestAFollowerWithASlowDiskSlowsNobody(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	leader, followers := split(t, startWithDisks(t, 5*time.Second))
	slow, healthy := followers[0], followers[1]
	slow.disk.Set(true)
	ctx, value := harness.Context(t, 2*clustertest.Timeout), make([]byte, 256<<10)
	for i := range 96 {
		_, err := []*diskMember{leader, healthy}[i%2].API.Put(ctx, &pb.PutRequest{Key: []byte("k"), Value: value})
		check(t, err)
	}
	if sent := leader.Metric(t, "etcd_network_peer_sent_bytes_total", fmt.Sprintf(`To="%x"`, slow.ID)); sent > 18<<20 {
		t.Errorf("%.0f bytes are in flight to the slow follower", sent)
	}
	if applied, commit := slow.Status(t).RaftAppliedIndex, leader.Status(t).RaftIndex; applied+96 > commit {
		t.Errorf("the slow follower has applied %d of %d entries, so its disk was not held", applied, commit)
	}
	leader.stop()
	split(t, []*diskMember{healthy}) // only a transfer can do this: the slow follower cannot vote
	slow.disk.Set(false)
	put(t, slow.API, "k", "caught up")
}

func (*diskMember) Install(*proto.Install) error { return errors.ErrUnsupported }
