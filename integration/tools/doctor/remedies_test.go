//go:build slow

package doctor

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
	"troupe/integration/testpki"
)

// grow starts a cluster in which no election interrupts a command.
func grow(t *testing.T, o clustertest.Options) *clustertest.Cluster {
	t.Helper()
	harness.TroupeOnly(t, "the findings depend on troupe's metrics")
	t.Parallel()
	o.Args = append(o.Args, "--heartbeat-interval=50", "--election-timeout=30000")
	return clustertest.Grow(t, o)
}

var printedCommand = regexp.MustCompile(`(?m)^    (.+)$`)

// prescription returns the commands in doctor's text output, which must contain want.
func (o operator) prescription(want string) (f finding) {
	o.t.Helper()
	out := o.run("doctor", lenient...).Stdout
	if !strings.Contains(out, want) || strings.Contains(out, clustertest.RootPassword) {
		o.t.Fatalf("want %q and no password in:\n%s", want, out)
	}
	for _, match := range printedCommand.FindAllStringSubmatch(out, -1) {
		f.Commands = append(f.Commands, match[1])
	}
	return f
}

// fill puts large values until NOSPACE is raised, and waits until all members have applied them.
func fill(t *testing.T, c *clustertest.Cluster, key func() string) {
	t.Helper()
	clustertest.Retry(t, "fill the database", func(ctx context.Context) error {
		_, err := c.Members[0].API.Put(ctx, &pb.PutRequest{Key: []byte(key()), Value: make([]byte, 200_000)})
		if got := fmt.Sprint(err); !strings.Contains(got, "space exceeded") {
			return fmt.Errorf("the put returned %s", got)
		}
		return nil
	})
	c.Converge(t)
}

func TestFollowingDoctorClearsNOSPACE(t *testing.T) {
	c := grow(t, clustertest.Options{CA: testpki.NewCA("ca"), Args: []string{"--quota-backend-bytes=1500000",
		"--bcrypt-cost=4"}})
	fill(t, c, func() string { return "history" })
	c.EnableAuth(t)
	o := operator{t: t, at: c.Members[1], flags: []string{"--user=root"},
		env: []string{"ETCDCTL_PASSWORD=" + clustertest.RootPassword}}
	o.apply(o.prescription("NOSPACE is raised"))
	for _, o.at = range c.Members {
		o.succeeds("put", "key", "there is space again")
	}
	if alarms := o.succeeds("alarm", "list").Stdout; alarms != "" {
		t.Fatal(alarms)
	}
}

func TestCurrentKeysExceedTheQuota(t *testing.T) {
	harness.Slow(t)
	c := grow(t, clustertest.Options{Kinds: clustertest.Of(1, harness.Troupe),
		Args: []string{"--quota-backend-bytes=1500000"}})
	m, n := c.Members[0], 0
	fill(t, c, func() string { n++; return fmt.Sprint("live/", n) })
	m.Terminate(t)
	m.SetArgs("--quota-backend-bytes=500000")
	m.Start(t)
	o := operator{t: t, at: m}
	o.apply(o.prescription("the current keys take"))
	o.succeeds("get", "live/1", "--rev=2") // the history is still there
	o.succeeds("compact", "--physical", "current")
	contains(t, o.run("put", slices.Concat([]string{"key", "v"}, longTimeouts)...).Stderr, "space exceeded")
	contains(t, o.succeeds("alarm", "disarm").Stderr, "still over its quota")
	contains(t, o.run("put", slices.Concat([]string{"key", "v"}, longTimeouts)...).Stderr, "space exceeded")

	remedy := o.prescription("No history is left to compact")
	o.succeeds("del", "live/", "--prefix")
	o.apply(remedy)
	o.succeeds("put", "key", "there is space again")
}

func TestRunningMemberIsNotCalledDown(t *testing.T) {
	harness.Slow(t)
	ca := testpki.NewCA("ca")
	c := grow(t, clustertest.Options{CA: ca})
	leader := c.Leader(t)
	m, o := c.Others(leader)[0], operator{t: t, at: leader}
	m.Kill(t)
	must(t, m.Certs.SetLeaf(testpki.NewCA("stranger").Issue(testpki.Spec{CN: "m", Hosts: []string{"other.test"}})))
	m.Launch(t)
	f, _ := o.finds(m.Name + ": is running but cannot be used")
	contains(t, f.Problem, "stranger", "does not name 127.0.0.1")

	m.Kill(t)
	must(t, os.RemoveAll(m.Dir))
	must(t, m.Certs.SetLeaf(ca.Issue(testpki.Local("m"))))
	// Under its own name, it would exit when the leader calls.
	m.SetArgs("--name=other", "--initial-cluster=other="+m.PeerURL, "--initial-cluster-state=new")
	m.Launch(t)
	f, _ = o.finds(m.Name + ": its address leads to another cluster")
	m.Kill(t)
	o.apply(f)
	must(t, os.RemoveAll(m.Dir))
	m.SetArgs("--initial-cluster="+c.InitialCluster(), "--initial-cluster-state=existing")
	m.Start(t)
}
