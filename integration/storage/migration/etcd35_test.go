//go:build compat

package migration

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.etcd.io/bbolt"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
	"troupe/integration/testpki"
)

// In each direction one member changes with a snapshot, one by a kill while it leads, and one by a clean stop.
func fromEtcd35AndBack(t *testing.T, ca *testpki.CA) {
	c := clustertest.Start(t, clustertest.Options{
		Kinds: clustertest.Of(3, harness.Etcd35), Args: serverArgs, CA: ca, SoundFiles: true,
	})
	c.EnableAuth(t)
	g := underLoad(t, c)
	for _, kind := range []harness.Kind{harness.Troupe, harness.Etcd35} {
		g.restartFromSnapshot(g.Members[0], kind)
		g.MoveLeader(t, g.Members[1])
		g.killAndStart(g.Members[1], kind)
		g.MoveLeader(t, g.Members[0])
		g.killAndStart(g.Members[2], g.Members[2].Kind) // it publishes itself through a leader of the other kind
		g.swap(g.Members[2], kind)
	}
	g.load.Check(t)
}

func (g *migration) killAndStart(m *clustertest.Member, kind harness.Kind) {
	m.Kill(g.t)
	m.UseKind(g.t, kind)
	m.Start(g.t)
	g.checkStage()
}

// Each kind joins under a leader of the other, and then the operator closes the way back.
func fromEtcd35ForGood(t *testing.T) {
	g := underLoad(t, clustertest.Start(t, clustertest.Options{
		Kinds: clustertest.Of(1, harness.Etcd35), Args: append([]string{"--strict-reconfig-check=false"}, serverArgs...),
	}))
	g.AdvanceLog(t, entriesForSnapshot)
	first := g.Members[0]
	g.Promote(t, g.AddLearner(t, harness.Troupe))
	first.SetArgs("--max-learners=2")
	g.swap(first, harness.Troupe)
	old := g.AddLearner(t, harness.Etcd35)
	wantError(t, "too many learner", func(ctx context.Context) error {
		_, err := first.API.MemberAdd(ctx, &pb.MemberAddRequest{PeerURLs: []string{"unix://none:1"}, IsLearner: true})
		return err
	})
	g.Promote(t, old)
	g.checkStage()
	wantError(t, "invalid downgrade target", func(ctx context.Context) error {
		_, err := first.API.Downgrade(ctx, &pb.DowngradeRequest{Action: pb.DowngradeRequest_ENABLE, Version: "3.4"})
		return err
	})
	raise := func(ctx context.Context) error {
		_, err := first.API.Downgrade(ctx, &pb.DowngradeRequest{Action: pb.DowngradeRequest_CANCEL})
		return err
	}
	wantError(t, `("m3") is 3.5.`, raise)
	old.Terminate(t)
	wantError(t, `("m3") is unknown`, raise)
	old.UseKind(t, harness.Troupe)
	old.Start(t)
	g.MoveLeader(t, old)
	clustertest.Retry(t, "raise the cluster version", raise)
	g.waitVersion("3.7.0")
	g.swap(old, harness.Etcd)
	g.load.Check(t)
}

// wantError repeats a call until it fails with the text. It must never succeed.
func wantError(t *testing.T, text string, call func(context.Context) error) {
	t.Helper()
	clustertest.Retry(t, "get the error "+text, func(ctx context.Context) error {
		err := call(ctx)
		if err == nil {
			t.Fatalf("no error, want %q", text)
		}
		if strings.Contains(err.Error(), text) {
			return nil
		}
		return err
	})
}

func startSole35(t *testing.T, args ...string) (*clustertest.Cluster, *clustertest.Member) {
	c := clustertest.New(t, clustertest.Options{Kinds: clustertest.Of(1, harness.Etcd35), Args: serverArgs})
	c.Members[0].SetArgs(args...)
	c.Start(t)
	return c, c.Members[0]
}

func callV2(t *testing.T, m *clustertest.Member, method string) {
	request, err := http.NewRequestWithContext(t.Context(), method, m.URL+"/v2/keys/old?value=1", nil)
	must(t, err)
	response, err := m.HTTPClient().Do(request)
	must(t, err)
	must(t, response.Body.Close())
	if response.StatusCode >= http.StatusMultipleChoices {
		t.Fatalf("%s of a v2 key: %s", method, response.Status)
	}
}

func requireExit(t *testing.T, m *clustertest.Member, reason string) {
	t.Helper()
	m.Launch(t)
	if code := m.ExitCode(t); code == 0 || !m.Log().Contains(reason) {
		t.Fatalf("exit code %d, want a failure with %q", code, reason)
	}
}

func TestEtcd35_SnapshotWithV2KeysIsRefusedUntilTheyAreDeleted(t *testing.T) {
	t.Parallel()
	c, old := startSole35(t, "--enable-v2")
	callV2(t, old, http.MethodPut)
	c.AdvanceLog(t, entriesForSnapshot)
	learner := c.NewMember(t, harness.Troupe)
	c.Announce(t, learner, true)
	requireExit(t, learner, "the v2 store holds keys")
	callV2(t, old, http.MethodDelete)
	learner.Start(t)
	callV2(t, old, http.MethodPut)
	if !learner.Log().Wait(harness.Context(t, clustertest.Timeout), "the raft log writes v2 keys") {
		t.Error("no warning about a later key")
	}
	learner.Terminate(t)
	learner.Start(t)
	if !learner.Log().Contains("v2 keys may remain") {
		t.Error("no warning at the next start")
	}
}

func changeDatabase(t *testing.T, m *clustertest.Member, change func(*bbolt.Tx) error) {
	db, err := bbolt.Open(filepath.Join(m.Dir, "member", "snap", "db"), os.ModePerm, nil)
	must(t, err)
	must(t, errors.Join(db.Update(change), db.Close()))
}

// The database gets what older releases leave: a promoted member as a learner, and a member from before a restore.
func TestEtcd35_RepairsTheMembersThatTroupeRefuses(t *testing.T) {
	t.Parallel()
	c, m := startSole35(t)
	c.AdvanceLog(t, entriesForSnapshot)
	m.Terminate(t)
	changeDatabase(t, m, func(tx *bbolt.Tx) error {
		put := func(id uint64) error {
			return tx.Bucket([]byte("members")).Put(fmt.Appendf(nil, "%x", id),
				fmt.Appendf(nil, `{"id":%d,"peerURLs":["unix://none:1"],"isLearner":true}`, id))
		}
		return errors.Join(put(m.ID), put(1))
	})
	m.UseKind(t, harness.Troupe)
	requireExit(t, m, "the database lists other members")
	m.UseKind(t, harness.Etcd35)
	m.Start(t)
	m.Swap(t, harness.Troupe)
}

func TestEtcd35_HashChecksFindAChangedValueOnTheOtherKind(t *testing.T) {
	t.Parallel()
	flags := map[harness.Kind]string{
		harness.Troupe: "--corrupt-check-time=200ms", harness.Etcd35: "--experimental-corrupt-check-time=200ms",
	}
	for checker, other := range map[harness.Kind]harness.Kind{
		harness.Troupe: harness.Etcd35, harness.Etcd35: harness.Troupe,
	} {
		t.Run(checker.String(), func(t *testing.T) {
			t.Parallel()
			c := clustertest.New(t, clustertest.Options{Kinds: []harness.Kind{checker, other, other}})
			leader, damaged := c.Members[0], c.Members[2]
			leader.SetArgs(flags[checker])
			c.Start(t)
			c.MoveLeader(t, leader)
			leader.MustCtl(t, "put", "key", "right")
			c.BuryValues(t)
			c.Converge(t)
			blamed := damaged.ID
			if checker == harness.Etcd35 {
				blamed = 0 // it names nobody, so first see that it accepts equal data
				checks := func() int { return strings.Count(strings.Join(leader.Log().Lines(), ""), "finished peer corruption") }
				before := checks()
				clustertest.Retry(t, "two checks without an alarm", func(context.Context) error {
					c.MoveLeader(t, leader)
					if checks() < before+2 || leader.MustCtl(t, "alarm", "list") != "" {
						return errors.New("too few checks, or an alarm")
					}
					return nil
				})
			}
			damaged.Terminate(t)
			changeDatabase(t, damaged, func(tx *bbolt.Tx) error {
				keys := tx.Bucket([]byte("key"))
				revision, record := keys.Cursor().First()
				return keys.Put(revision, []byte(strings.Replace(string(record), "right", "wrong", 1)))
			})
			damaged.Start(t)
			clustertest.Retry(t, "an alarm for the damaged member alone", func(ctx context.Context) error {
				c.MoveLeader(t, leader)
				r, err := leader.API.Alarm(ctx, &pb.AlarmRequest{})
				if err == nil && (len(r.Alarms) != 1 || r.Alarms[0].MemberID != blamed) {
					return fmt.Errorf("alarms: %v", r.Alarms)
				}
				return err
			})
		})
	}
}

// The log is short, so the leader sends entries instead of a snapshot.
func TestEtcd35_EntriesWithV2KeysAreRefusedUntilTheyAreDeleted(t *testing.T) {
	t.Parallel()
	c, old := startSole35(t, "--enable-v2")
	callV2(t, old, http.MethodPut)
	learner := c.NewMember(t, harness.Troupe)
	learner.SetArgs("--snapshot-count=1") // a snapshot of its own would hide the key from the second start
	c.Announce(t, learner, true)
	requireExit(t, learner, "the v2 store holds keys")
	requireExit(t, learner, "the v2 store holds keys")
	callV2(t, old, http.MethodDelete)
	learner.SetArgs()
	learner.UseKind(t, harness.Etcd35)
	learner.Start(t)
	learner.Swap(t, harness.Troupe)
}

func TestEtcd35_AnUpdateThatTroupeProposesOrLeadsKeepsALearner(t *testing.T) {
	t.Parallel()
	c := clustertest.Start(t, clustertest.Options{Kinds: []harness.Kind{harness.Troupe, harness.Etcd35},
		Args: []string{"--strict-reconfig-check=false", "--election-timeout=4000"}})
	voters := c.Members[:2]
	learner := c.NewMember(t, harness.Troupe)
	c.Announce(t, learner, true)
	learner.Start(t)
	for i, leader := range voters {
		clustertest.Retry(t, "update the learner through the follower", func(ctx context.Context) error {
			c.MoveLeader(t, leader)
			_, err := voters[1-i].API.MemberUpdate(ctx,
				&pb.MemberUpdateRequest{ID: learner.ID, PeerURLs: []string{learner.PeerURL}})
			return err
		})
		for _, m := range voters {
			if list := m.MustCtl(t, "member", "list"); strings.Count(list, "true") != 1 {
				t.Fatalf("while %s leads, %s lists no learner:\n%s", leader, m, list)
			}
		}
	}
}
