//go:build slow

package membership

import (
	"context"
	"errors"
	"os"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// noStrictCheck saves the 5 s for which peers must have been connected before the membership may change.
const noStrictCheck = "--strict-reconfig-check=false"

func TestMain(m *testing.M) { harness.Main(m) }

func start(t *testing.T, size int, args ...string) *clustertest.Cluster {
	t.Helper()
	return clustertest.Start(t, clustertest.Options{Kinds: clustertest.Of(size, harness.Troupe), Args: args})
}

// startStable starts three members whose leader does not change on an overloaded machine. The two that it returns have
// a long election timeout. The third wins the first election, but cannot win another while they are in touch.
func startStable(t *testing.T, args ...string) (c *clustertest.Cluster, leader, follower *clustertest.Member) {
	t.Helper()
	c = clustertest.New(t, clustertest.Options{Args: args})
	leader, follower = c.Members[1], c.Members[2]
	leader.SetArgs("--election-timeout=20000")
	follower.SetArgs("--election-timeout=20000")
	c.Start(t)
	c.MoveLeader(t, leader)
	return c, leader, follower
}

func callContext(t *testing.T) context.Context { return harness.Context(t, clustertest.Timeout) }

func wantError(t *testing.T, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Fatalf("got error %v, want %v", got, want)
	}
}

func waitLog(t *testing.T, m *clustertest.Member, text string) {
	t.Helper()
	if !m.Log().Wait(callContext(t), text) {
		t.Fatalf("the log of %s lacks %q:\n%s", m, text, m.Log().Ending())
	}
}

func wantExit(t *testing.T, m *clustertest.Member, code int, texts ...string) {
	t.Helper()
	for _, text := range texts {
		waitLog(t, m, text)
	}
	if got := m.ExitCode(t); got != code {
		t.Fatalf("%s exited with %d, want %d:\n%s", m, got, code, m.Log().Ending())
	}
}

func removeAll(t *testing.T, dir string) {
	t.Helper()
	if err := os.RemoveAll(dir); err != nil {
		t.Fatal(err)
	}
}

// listMembers returns the member list of a voter by ID.
func listMembers(t *testing.T, m *clustertest.Member) map[uint64]*pb.Member {
	t.Helper()
	members := map[uint64]*pb.Member{}
	clustertest.Retry(t, "list the members", func(ctx context.Context) error {
		list, err := m.API.MemberList(ctx, &pb.MemberListRequest{Linearizable: true})
		for _, listed := range list.GetMembers() {
			members[listed.ID] = listed
		}
		return err
	})
	return members
}

// wantHealthy requires that each live member accepts a write, lists exactly c.Members as voters and has the same data.
func wantHealthy(t *testing.T, c *clustertest.Cluster) {
	t.Helper()
	for _, m := range c.Live(t) {
		clustertest.Retry(t, "put on "+m.String(), func(ctx context.Context) error {
			_, err := m.API.Put(ctx, &pb.PutRequest{Key: []byte(m.Name)})
			return err
		})
		listed := listMembers(t, m)
		for _, want := range c.Members {
			got := listed[want.ID]
			if len(listed) != len(c.Members) || got.GetName() != want.Name || got.IsLearner || got.PeerURLs[0] != want.PeerURL {
				t.Fatalf("%s lists %v, want the voters %s", m, listed, c.InitialCluster())
			}
		}
	}
	c.Converge(t)
}

// replace removes a member, deletes its data and adds it again with the same name and URL.
func replace(t *testing.T, c *clustertest.Cluster, m *clustertest.Member) {
	t.Helper()
	c.Remove(t, m)
	c.Converge(t)
	removeAll(t, m.Dir)
	c.Announce(t, m, true)
	m.Start(t)
	c.Promote(t, m)
}

// movePeerURL stops a member, gives it another peer port and starts it.
func movePeerURL(t *testing.T, c *clustertest.Cluster, m *clustertest.Member) {
	t.Helper()
	m.Terminate(t)
	m.PeerURL = c.NewMember(t, harness.Troupe).PeerURL
	clustertest.Retry(t, "update "+m.String(), func(ctx context.Context) error {
		_, err := c.Leader(t).API.MemberUpdate(ctx, &pb.MemberUpdateRequest{ID: m.ID, PeerURLs: []string{m.PeerURL}})
		return err
	})
	m.SetArgs("--listen-peer-urls", m.PeerURL)
	m.Start(t)
}
