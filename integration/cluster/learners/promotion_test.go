//go:build slow

package learners

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got %v, want %q", err, text)
	}
}

func addLearner(t *testing.T, c *clustertest.Cluster, args ...string) *clustertest.Member {
	t.Helper()
	m := c.NewMember(t, harness.Troupe)
	c.Announce(t, m, true)
	m.Args = append(m.Args, args...)
	m.Start(t)
	return m
}

// waitVoters waits until exactly these members vote, and each of them knows it and accepts a write.
func waitVoters(t *testing.T, want ...*clustertest.Member) {
	t.Helper()
	for _, via := range want {
		clustertest.Retry(t, "the voters according to "+via.String(), func(ctx context.Context) error {
			list, err := via.API.MemberList(ctx, &pb.MemberListRequest{Linearizable: true})
			if err != nil {
				return err
			}
			if voters := slices.DeleteFunc(list.Members, (*pb.Member).GetIsLearner); len(voters) != len(want) {
				return fmt.Errorf("the voters are %v", voters)
			}
			_, err = via.API.Put(ctx, &pb.PutRequest{Key: []byte("key")})
			return err
		})
	}
}

func TestByDefaultAndAutomaticPromotion(t *testing.T) {
	t.Parallel()
	c := clustertest.Start(t, clustertest.Options{Kinds: clustertest.Of(1, harness.Troupe),
		Env: []string{"TROUPE_LEARNER_BY_DEFAULT=true", "ETCD_LEARNER_ROLE=auto", "TROUPE_LEARNER_PROMOTE_AFTER=1s"}})
	first, ctx := c.Members[0], harness.Context(t, clustertest.Timeout)
	addMistyped := func() (*pb.MemberAddResponse, error) {
		return first.API.MemberAdd(ctx, &pb.MemberAddRequest{PeerURLs: []string{"http://" + harness.FreeAddress(t)}})
	}
	added, err := addMistyped()
	must(t, err)
	if !added.Member.IsLearner {
		t.Fatal("a voter was added")
	}
	_, err = addMistyped()
	wantError(t, err, "too many learner members")
	first.Kill(t)
	first.Start(t)
	waitVoters(t, first)
	_, err = first.API.MemberRemove(ctx, &pb.MemberRemoveRequest{ID: added.Member.ID})
	must(t, err)

	second := c.NewMember(t, harness.Troupe)
	c.Announce(t, second, false)
	second.Start(t)
	waitVoters(t, first, second)
	if !first.Log().Wait(ctx, "applied an automatic membership change") ||
		first.Metric(t, "troupe_raft_automatic_member_changes_total", `action="promote-learner"`) != 1 {
		t.Error("the promotion was not logged and counted")
	}
}

func TestStandbyReplacesADeadLeader(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	c := clustertest.Start(t, clustertest.Options{Args: []string{"--max-learners=2"}})
	reader := addLearner(t, c, "--learner-role=read-only")
	standby := addLearner(t, c, "--learner-role=standby", "--learner-replace-after=3s")
	_, err := standby.API.Range(harness.Context(t, clustertest.Timeout), &pb.RangeRequest{Key: []byte("key")})
	wantError(t, err, notForLearner)
	dead := c.Leader(t)
	dead.Kill(t)
	waitVoters(t, c.Others(dead, reader)...)

	dead.Launch(t)
	if dead.ExitCode(t); !dead.Log().Contains("permanently removed") {
		t.Errorf("the replaced voter did not learn of its removal:\n%s", dead.Log().Ending())
	}
	for _, via := range c.Others(dead, reader) {
		waitRefusal(t, via, reader, readOnlyRefusal)
	}
	reader.Kill(t)
	waitRefusal(t, standby, reader, readOnlyRefusal)
}

func TestPromotingAStoppedLearnerIsRefusedOnlyIfTheQuorumNeedsIt(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	for voters, refused := range map[int]bool{1: true, 2: false} {
		// An election would make the leader forget how far the stopped learner is.
		c := clustertest.Grow(t, clustertest.Options{Kinds: clustertest.Of(voters, harness.Troupe),
			Args: []string{"--heartbeat-interval=50", "--election-timeout=30000"}})
		first, learner := c.Members[0], addLearner(t, c)
		// A learner needs 90 % of the log, whatever is appended after it has stopped.
		client, ctx := first.Client(t), harness.Context(t, clustertest.Timeout)
		var last *clientv3.PutResponse
		for range 50 {
			var err error
			last, err = client.Put(ctx, "key", "v")
			must(t, err)
		}
		clustertest.Retry(t, "the learner catches up", func(context.Context) error {
			if got := learner.Status(t).Header.Revision; got < last.Header.Revision {
				return fmt.Errorf("it is at revision %d", got)
			}
			return nil
		})
		learner.Terminate(t)
		if refused {
			waitRefusal(t, first, learner, notInSync)
			continue
		}
		clustertest.Retry(t, "the promotion", func(ctx context.Context) error {
			_, err := first.API.MemberPromote(ctx, &pb.MemberPromoteRequest{ID: learner.ID})
			return err
		})
	}
}
