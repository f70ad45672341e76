//go:build compat

package learners

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	bolt "go.etcd.io/bbolt"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

func TestWithAnEtcdVoter(t *testing.T) {
	t.Parallel()
	c := clustertest.Start(t, clustertest.Options{Kinds: []harness.Kind{harness.Troupe, harness.Troupe, harness.Etcd},
		Args: []string{"--max-learners=2", "--strict-reconfig-check=false"}})
	troupe, dead, etcd := c.Members[0], c.Members[1], c.Members[2]
	reader := addLearner(t, c, "--learner-role=read-only")
	standby := addLearner(t, c, "--learner-role=standby", "--learner-replace-after=3s")
	c.MoveLeader(t, troupe)
	waitRefusal(t, troupe, reader, readOnlyRefusal) // proves that the two are connected
	c.MoveLeader(t, etcd)
	clustertest.Retry(t, "a linearizable read", func(ctx context.Context) error {
		_, err := reader.API.Range(ctx, &pb.RangeRequest{Key: []byte("key")})
		return err
	})
	waitRefusal(t, troupe, reader, readOnlyRefusal)

	dead.Kill(t)
	clustertest.Retry(t, "the replacement", func(context.Context) error {
		if standby.Status(t).IsLearner {
			c.MoveLeader(t, troupe) // an etcd leader replaces nobody
			return fmt.Errorf("%s is a learner", standby)
		}
		return nil
	})
	etcd.Kill(t)
	etcd.Start(t) // reads the marked removal from its WAL
	waitVoters(t, troupe, etcd, standby)
	c.MoveLeader(t, troupe)
	waitRefusal(t, etcd, reader, notInSync)
}

// A vacancy is open too briefly to stop a member in it, so the test writes the record itself.
func TestEtcdStartsOnADatabaseWithAPendingReplacement(t *testing.T) {
	t.Parallel()
	m := clustertest.Start(t, clustertest.Options{Kinds: clustertest.Of(1, harness.Troupe)}).Members[0]
	waitVoters(t, m)
	m.Terminate(t)
	db, err := bolt.Open(filepath.Join(m.Dir, "member", "snap", "db"), 0o600, &bolt.Options{Timeout: clustertest.Timeout})
	must(t, err)
	must(t, db.Update(func(tx *bolt.Tx) error {
		return tx.Bucket([]byte("cluster")).Put([]byte("troupeVacancy"), []byte(strings.Repeat("0f", 32)))
	}))
	must(t, db.Close())

	m.UseKind(t, harness.Etcd)
	m.Start(t)
	waitVoters(t, m)
	m.Swap(t, harness.Troupe)
	waitVoters(t, m)
}

func TestReadOnlyServesEtcdctl(t *testing.T) {
	t.Parallel()
	voter, learner := startSecured(t)
	_, err := login(t, voter, "root", clustertest.RootPassword).Put(harness.Context(t, clustertest.Timeout), "key", "v")
	must(t, err)
	for _, command := range []string{"get key", "endpoint health", "endpoint hashkv", "member list", "defrag"} {
		learner.MustCtl(t, strings.Fields(command+" --dial-timeout=60s --command-timeout=60s --user=root:"+
			clustertest.RootPassword)...)
	}
}
