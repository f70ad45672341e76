//go:build slow

package mirror

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

var seed = flag.Uint64("mirror.seed", 1, "chooses the writes, the order of the faults and their victims")

// site is a cluster of three. The test itself uses the first member, which it spares.
type site struct {
	store
	cluster *clustertest.Cluster
	links   []*link
}

// startSite gives the user "mirror" a permission for a prefix and for some keys, and no other.
func startSite(t *testing.T, kind harness.Kind, address func(*clustertest.Member) string, permission, prefix string,
	keys ...string,
) site {
	args := []string{"--bcrypt-cost=4"}
	if kind == harness.Etcd { // after a restore it holds a call with a simple token until it has its old index again
		secret := filepath.Join(t.TempDir(), "secret")
		must(t, os.WriteFile(secret, []byte(strings.Repeat("s", 32)), 0o600))
		args = append(args, "--auth-token=jwt,sign-method=HS256,ttl=1h,priv-key="+secret)
	}
	c := clustertest.Start(t, clustertest.Options{Kinds: clustertest.Of(3, kind), Partitions: true, Args: args})
	c.EnableAuth(t)
	first := c.Members[0]
	lines := []string{"user add mirror:secret", "role add mirror", "user grant-role mirror mirror",
		"role grant-permission mirror " + permission + " " + prefix + " --prefix"}
	for _, key := range keys {
		lines = append(lines, "role grant-permission mirror "+permission+" "+key)
	}
	for _, line := range lines {
		troupectl(t, append(strings.Fields(line), asRoot(first.URL)...)...)
	}
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{first.URL}, DialTimeout: waitTimeout,
		Username: "root", Password: clustertest.RootPassword, Logger: zap.NewNop()})
	must(t, err)
	t.Cleanup(func() { client.Close() })
	s := site{store: store{first.Server, client}, cluster: c}
	for _, m := range c.Members {
		s.links = append(s.links, newLink(t, address(m)))
	}
	return s
}

func asRoot(endpoint string) []string {
	return []string{"--endpoints", endpoint, "--user=root:" + clustertest.RootPassword, "--dial-timeout=1m",
		"--command-timeout=1m"}
}

func (s site) endpoints() string {
	var addresses []string
	for _, l := range s.links {
		addresses = append(addresses, l.address)
	}
	return strings.Join(addresses, ",")
}

// trial is a mirror from a/ to b/ under faults.
type trial struct {
	*testing.T
	random              *rand.Rand
	source, destination site
	delayer             delayer
	mirror              process
}

// fault begins a fault, and returns what ends it.
type fault func() (end func())

func TestMirror_ConvergesAfterFaults(t *testing.T) { checkFaults(t, harness.Troupe, harness.Troupe) }

func checkFaults(t *testing.T, from, to harness.Kind) {
	harness.Slow(t)
	t.Parallel()
	t.Logf("replay with -mirror.seed=%d", *seed)
	r := &trial{T: t, random: rand.New(rand.NewPCG(*seed, 0))}
	r.source = startSite(t, from, (*clustertest.Member).Endpoint, "read", "a/")
	r.destination = startSite(t, to, func(m *clustertest.Member) string { return r.delayer.front(t, m.Conn(t)) },
		"readwrite", "b/", checkpointPrefix+"b/")
	outside := pairs{"a/1": "x", "b": "x", "b.\xff": "x", "b0": "x"}
	untouched := r.destination.put(t, outside)
	r.source.put(t, pairs{"a/": "never deleted"})
	r.startMirror()

	// Each round has a fault of the members together with one of the mirror. A restart would hide what an earlier round
	// has left wrong, so each is checked.
	ofMembers := r.shuffled(r.kill(r.source), r.kill(r.destination), r.isolate(r.source), r.isolate(r.destination))
	ofMirror := r.shuffled(r.killMirror, r.cut(r.source), r.cut(r.destination), func() func() { return r.write })
	disasters := r.shuffled(r.restore("has lost the put", "--bump-revision=0"),
		r.restore("has jumped", "--bump-revision=1000000", "--mark-compacted"), r.failover(r.killMirror),
		r.failover(r.cut([]site{r.source, r.destination}[r.random.IntN(2)])))
	for round := range ofMembers {
		r.write()
		endFirst := ofMembers[round]()
		r.write()
		endSecond := ofMirror[round]()
		r.write()
		r.compact()
		endSecond()
		r.write()
		endFirst()
		r.awaitEqual()
		accept := disasters[round]()
		accept()
		r.awaitEqual()
	}
	for _, moved := range r.shuffled(r.moveEarly(clientv3.OpPut("b/balance", "new")),
		r.moveEarly(clientv3.OpDelete("b/balance")), r.moveEarly(clientv3.OpPut("b/order", "new"))) {
		moved()()
		r.awaitEqual()
	}
	r.delayer.holdNext(t, r.write)
	r.commit(clientv3.OpDelete("a/0", clientv3.WithRange("a0")))
	r.write()
	r.awaitEqual()
	r.delayer.land(t)
	r.delayer.loseNextResponse()
	r.write()
	r.awaitEqual()
	r.restore("cluster ID has changed")()()
	r.awaitEqual()
	r.killMirror()

	found := pairs{}
	for _, kv := range r.destination.get(t, "").Kvs {
		if key := string(kv.Key); !strings.HasPrefix(key, "b/") && key != checkpointPrefix+"b/" && key != busyKey {
			found[key] = string(kv.Value)
			if kv.ModRevision != untouched {
				t.Errorf("%q was written", key)
			}
		}
	}
	must(t, differ(found, outside))
}

func (r *trial) shuffled(faults ...fault) []fault {
	r.random.Shuffle(len(faults), func(i, j int) { faults[i], faults[j] = faults[j], faults[i] })
	return faults
}

func (r *trial) startMirror() { r.mirror = r.run() }

func (r *trial) run(flags ...string) process {
	return startMirror(r, r.source.endpoints(), r.destination.endpoints(), append(flags, "--prefix=a/",
		"--dest-prefix=b/", "--prune", "--max-txn-ops=16", "--command-timeout=2s", "--user=mirror:secret",
		"--dest-user=mirror:secret", fmt.Sprint("--coalesce=", r.random.IntN(2) == 0))...)
}

// supervise requires that the mirror stops, and that it stops again when a supervisor or a nightly job starts it, even
// after the source has written and compacted more. It returns the operator's decision for the source.
func (r *trial) supervise(evidence string, want pairs) (accept func()) {
	r.mirror.exits(r.T, 5, evidence)
	for _, once := range []bool{false, true} {
		r.write()
		r.compact()
		r.run(fmt.Sprint("--once=", once)).exits(r.T, 5, "--overwrite")
	}
	must(r, differ(r.destination.read(r, "b/"), want))
	return func() {
		r.run("--overwrite").exits(r.T, 0, "compared")
		r.startMirror()
	}
}

// failover lets an application change the copy in one of three ways while the mirror is interrupted.
func (r *trial) failover(interrupt fault) fault {
	return func() func() {
		r.commit(clientv3.OpPut("a/balance", "old"))
		r.awaitEqual()
		r.mirror.says(r, "following")
		resume := interrupt()
		ops := []clientv3.Op{clientv3.OpPut("b/balance", "new"), clientv3.OpDelete("b/balance"),
			clientv3.OpPut("b/order", "new")}
		r.atCopy(ops[r.random.IntN(len(ops))])
		want := r.destination.read(r, "b/")
		r.write()
		resume()
		return r.supervise("somebody else has", want)
	}
}

// moveEarly lets an application change the copy while the mirror runs, and the source go on.
func (r *trial) moveEarly(op clientv3.Op) fault {
	return func() func() {
		r.commit(clientv3.OpPut("a/balance", fmt.Sprint(r.random.Uint32())))
		r.awaitEqual()
		r.mirror.says(r, "following")
		r.atCopy(op)
		key := string(op.KeyBytes())
		want := r.destination.read(r, key)
		if r.random.IntN(2) == 0 {
			r.write()
		}
		straggler := "a/" + strings.TrimPrefix(key, "b/")
		if r.random.IntN(2) == 0 {
			r.commit(clientv3.OpPut(straggler, "late"))
		}
		r.write()
		r.mirror.exits(r.T, 5, "somebody else has")
		must(r, differ(r.destination.read(r, key), want))
		accept := r.supervise("somebody else has", r.destination.read(r, "b/"))
		return func() {
			r.commit(clientv3.OpDelete(straggler))
			accept()
		}
	}
}

// busyKey is a key outside the destination's prefix that somebody else writes all the time.
const busyKey = "busy"

func (r *trial) atCopy(op clientv3.Op) {
	clustertest.Retry(r, "a write to the destination", func(ctx context.Context) error {
		_, err := r.destination.client.Do(ctx, op)
		return err
	})
}

func (r *trial) killMirror() func() {
	r.mirror.kill()
	if r.mirror.ProcessState.Exited() {
		r.Fatalf("the mirror has ended without a reason: %v", r.mirror.ProcessState)
	}
	return r.startMirror
}

// restore takes the source back to a snapshot. By the time that the mirror reaches it again, it has
// passed its old revision. The mirror must stop, and leave the copy as it is.
func (r *trial) restore(evidence string, flags ...string) fault {
	return func() func() {
		c := r.source.cluster
		file := filepath.Join(r.TempDir(), "backup.db")
		troupectl(r, append([]string{"snapshot", "save", file}, asRoot(r.source.URL)...)...)
		r.write()
		r.commit(clientv3.OpPut("a/last", fmt.Sprint(r.random.Uint32())))
		r.awaitEqual()
		want := r.source.read(r, "a/")
		reached := r.source.get(r, "a0").Header.Revision
		reconnect := r.cut(r.source)()
		for _, m := range c.Members {
			m.Kill(r)
			must(r, os.RemoveAll(m.Dir))
			troupectl(r, append([]string{"snapshot", "restore", file, "--data-dir", m.Dir, "--name", m.Name,
				"--initial-cluster", c.InitialCluster(), "--initial-advertise-peer-urls", m.PeerURL}, flags...)...)
		}
		c.Start(r)
		for r.source.get(r, "a0").Header.Revision <= reached {
			r.write()
		}
		reconnect()
		return r.supervise(evidence, want)
	}
}

func troupectl(t testing.TB, args ...string) {
	if out := harness.Run(t, harness.Command{Program: harness.TroupeCtlPath(t), Args: args}); out.Code != 0 {
		t.Fatalf("%q: %s", args, out.Stderr)
	}
}

// victim chooses a member, and makes it the leader half of the time.
func (r *trial) victim(s site) *clustertest.Member {
	m := s.cluster.Members[1+r.random.IntN(2)]
	if r.random.IntN(2) == 0 {
		s.cluster.MoveLeader(r, m)
		r.write()
	}
	return m
}

func (r *trial) kill(s site) fault {
	return func() func() {
		m := r.victim(s)
		m.Kill(r)
		return func() { m.Start(r) }
	}
}

func (r *trial) isolate(s site) fault {
	return func() func() {
		s.cluster.Isolate(r.victim(s))
		return s.cluster.Heal
	}
}

func (r *trial) cut(s site) fault {
	return func() func() {
		for _, l := range s.links {
			l.cut()
		}
		return func() {
			for _, l := range s.links {
				l.connect(l.target)
			}
		}
	}
}

func (r *trial) write() {
	for range 40 {
		key := fmt.Sprint("a/", r.random.IntN(300))
		value := fmt.Sprint(r.random.Uint32())
		choices := [][]clientv3.Op{
			{clientv3.OpPut(key, value)},
			{clientv3.OpPut(key, value), clientv3.OpPut(key+"/x", value), clientv3.OpPut("a0", value)},
			{clientv3.OpDelete(key), clientv3.OpPut(key+"/y", value)},
			{clientv3.OpDelete(key, clientv3.WithPrefix())},
		}
		r.commit(choices[r.random.IntN(len(choices))]...)
		if r.random.IntN(8) == 0 {
			r.atCopy(clientv3.OpPut(busyKey, value))
		}
	}
}

func (r *trial) commit(ops ...clientv3.Op) {
	clustertest.Retry(r, "a write", func(ctx context.Context) error {
		_, err := r.source.client.Txn(ctx).Then(ops...).Commit()
		return err
	})
}

func (r *trial) compact() {
	api := r.source.cluster.Members[0].API
	clustertest.Retry(r, "a compaction", func(ctx context.Context) error {
		put, err := api.Put(ctx, &pb.PutRequest{Key: []byte("a0")})
		if err == nil {
			_, err = api.Compact(ctx, &pb.CompactionRequest{Revision: put.Header.Revision})
		}
		return err
	})
}

func (r *trial) awaitEqual() {
	r.Helper()
	harness.Eventually(r, waitTimeout, "equal sides", func() error {
		return differ(r.destination.read(r, "b/"), r.source.read(r, "a/"))
	})
}
