//go:build compat

package doctor

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	bolt "go.etcd.io/bbolt"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
	"troupe/integration/testpki"
)

var mixed = []harness.Kind{harness.Troupe, harness.Troupe, harness.Etcd}

// shortTimeouts is for clusters in which some calls cannot be answered.
var shortTimeouts = []string{"--dial-timeout=2s", "--command-timeout=2s"}

func TestCorruption(t *testing.T) {
	c := newCluster(t, clustertest.Options{})
	c.Start(t)
	good := c.Leader(t)
	bad, third := c.Others(good)[0], c.Others(good)[1]
	o := operator{t: t, at: good}
	put(t, good, "original")
	c.BuryValues(t)
	o.healthy("members", "quorum", "lag", "hash", "alarms", "quota", "disk", "peers", "configuration", "version")

	c.Converge(t)
	bad.Terminate(t)
	db, err := bolt.Open(filepath.Join(bad.Dir, "member/snap/db"), 0o600, nil)
	must(t, err)
	must(t, db.Update(func(tx *bolt.Tx) error {
		keys := tx.Bucket([]byte("key"))
		k, v := keys.Cursor().First()
		return keys.Put(k, bytes.ReplaceAll(v, []byte("original"), []byte("modified")))
	}))
	must(t, db.Close())
	bad.SetArgs("--max-txn-ops=64")
	bad.Start(t)
	f, _ := o.finds("configuration: --max-txn-ops differs")
	contains(t, f.Fix, "Restart "+bad.Name+" with --max-txn-ops=128")
	stop := churn(t, good)
	o.finds("hash: the data differs")
	stop()
	c.AdvanceLog(t, 1) // a hash needs a revision after the last compaction

	third.Terminate(t)
	o.finds("quorum: no margin")
	f, r := o.finds("hash: the data differs")
	if strings.Contains(fmt.Sprint(r), "member remove") {
		t.Fatalf("a removal is advised in a tie: %+v", r)
	}
	if saved, _ := os.ReadDir(o.apply(f)); len(saved) != 2 {
		t.Errorf("saved %v, want both sides", saved)
	}
	third.Start(t)

	clustertest.Retry(t, "raise CORRUPT", func(ctx context.Context) error {
		_, err := good.API.Alarm(ctx,
			&pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, MemberID: bad.ID, Alarm: pb.AlarmType_CORRUPT})
		return err
	})
	if f, _ = o.finds("CORRUPT is raised for " + bad.Name); len(f.Commands) > 0 {
		t.Fatalf("the data still differs: %+v", f)
	}
	if _, r = o.finds("hash: the data differs"); strings.Contains(fmt.Sprint(r), "member remove") {
		t.Fatalf("a removal is advised on a majority's word: %+v", r)
	}
	member := "troupectl --endpoints=" + good.URL + " member "
	o.apply(finding{Commands: []string{fmt.Sprintf("%sremove %x", member, bad.ID),
		member + "add " + bad.Name + " --learner --peer-urls=" + bad.PeerURL}})
	bad.ExitCode(t)
	f, _ = o.finds("CORRUPT is raised")
	o.apply(f)
	o.finds("it has never started")
	must(t, os.RemoveAll(bad.Dir))
	bad.SetArgs("--initial-cluster-state=existing")
	bad.Start(t)
	o.finds("quorum: no margin")
	c.Promote(t, bad)
	o.healthy("hash", "configuration", "alarms")
	o.comparesAtTheCompactedRevision(good, third)
}

func (o operator) comparesAtTheCompactedRevision(good, third *clustertest.Member) {
	t := o.t
	written, err := good.API.Put(t.Context(), &pb.PutRequest{Key: []byte("last")})
	must(t, err)
	_, err = third.API.Compact(t.Context(), &pb.CompactionRequest{Revision: written.Header.Revision, Physical: true})
	must(t, err)
	third.Terminate(t) // it forgets the compaction's hash
	third.Start(t)
	o.healthy("hash")
}

// churn writes and compacts until stop is called. The compactions thin out, so that even a slow machine eventually
// hashes between two of them.
func churn(t *testing.T, m *clustertest.Member) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var writer sync.WaitGroup
	var compacted atomic.Bool
	writer.Go(func() {
		for i, next := 0, 0; ctx.Err() == nil; i++ {
			if r, err := m.API.Put(ctx, &pb.PutRequest{Key: []byte("churn")}); err == nil && i >= next {
				next = i + i/2 + 5
				if _, err := m.API.Compact(ctx, &pb.CompactionRequest{Revision: r.Header.Revision}); err == nil {
					compacted.Store(true)
				}
			} else if i%3 == 0 {
				_, _ = m.API.DeleteRange(ctx, &pb.DeleteRangeRequest{Key: []byte("churn")})
			}
			time.Sleep(2 * time.Millisecond)
		}
	})
	harness.Eventually(t, clustertest.Timeout, "the load runs", func() error {
		if !compacted.Load() {
			return errors.New("no compaction has succeeded")
		}
		return nil
	})
	return func() { cancel(); writer.Wait() }
}

func TestTLSAndAuthWithEtcd(t *testing.T) {
	ca := testpki.NewCA("doctor")
	const quota = "--quota-backend-bytes=4000000"
	c := newCluster(t, clustertest.Options{Kinds: mixed, CA: ca, Args: []string{quota}})
	c.Start(t)
	for _, m := range c.Members[:2] { // with users, a member that would found a cluster is a finding
		m.Terminate(t)
		m.SetArgs(quota, "--initial-cluster-state=existing")
		m.Start(t)
	}
	troupe, etcd := c.Members[0], c.Members[2]
	clustertest.Retry(t, "fill the database", func(ctx context.Context) error {
		_, err := troupe.API.Put(ctx, &pb.PutRequest{Key: []byte("key"), Value: make([]byte, 300_000)})
		if got := fmt.Sprint(err); !strings.Contains(got, "space exceeded") {
			return fmt.Errorf("the put returned %s", got)
		}
		return nil
	})
	c.EnableAuth(t)
	o := operator{t: t, at: etcd, flags: []string{"--user=root"},
		env: []string{"ETCDCTL_PASSWORD=" + clustertest.RootPassword}}
	operator{t: t, at: etcd, flags: []string{"--user=root:" + clustertest.RootPassword}}.finds("near its quota")
	f, _ := o.finds("alarms: NOSPACE")
	o.apply(f)
	if out := o.run("put", "key", "there is space again", "--command-timeout=30s"); out.Code != 0 {
		t.Fatalf("%+v", out)
	}
	if r := o.healthy("hash", "quota", "alarms"); len(r.Members) != 3 || r.status("configuration") != "incomplete" {
		t.Errorf("etcd does not publish its settings: %+v", r)
	}
	if out := o.run("doctor", append([]string{"--strict"}, lenient...)...); out.Code != 1 {
		t.Errorf("--strict: %+v", out)
	}

	soon := testpki.Local("member")
	soon.NotAfter = time.Now().Add(48 * time.Hour)
	for _, files := range []testpki.Files{troupe.Certs, etcd.Certs, etcd.ClientCerts} {
		must(t, files.SetLeaf(ca.Issue(soon)))
	}
	_, r := o.finds("certificates " + troupe.Name + ": a certificate of --peer-cert-file expires")
	contains(t, fmt.Sprint(r), "--cert-file expires", etcd.URL+" expires", etcd.PeerURL+" expires",
		etcd.ClientCerts.Cert+" expires")

	etcd.Kill(t)
	c.Members[1].Kill(t)
	o.at = troupe
	if _, r = o.finds("quorum: no quorum", shortTimeouts...); r.status("hash") != "incomplete" {
		t.Errorf("without a login there are no hashes: %+v", r)
	}
	harness.Eventually(t, clustertest.Timeout, "top without a quorum", func() error {
		if out := o.run("top", shortTimeouts...); out.Code != 0 || !strings.Contains(out.Stdout, "watch/hub") {
			return fmt.Errorf("%+v", out)
		}
		return nil
	})
}

func TestSlowNetworkAndPartition(t *testing.T) {
	c := newCluster(t, clustertest.Options{Delay: 5 * time.Millisecond, Args: []string{"--election-timeout=1000"},
		Kinds: []harness.Kind{harness.Troupe, harness.Troupe, harness.Etcd36}})
	c.Start(t)
	first, second, old := c.Members[0], c.Members[1], c.Members[2]
	o := operator{t: t, at: first}
	o.finds("version: the versions differ")
	o.finds("peers "+first.Name+": most round trips", "--max-peer-latency=5ms")

	c.Refuse(second)
	for range 5 {
		put(t, c.Leader(t), "missed")
	}
	o.finds("members "+second.Name+": has no leader", shortTimeouts...)
	o.finds("lag "+second.Name, "--max-lag=3")
	o.finds("peers " + second.Name + ": is not connected")

	old.Kill(t)
	if _, r := o.finds("quorum: no quorum", shortTimeouts...); len(r.Members) != 3 ||
		strings.Contains(fmt.Sprint(r), "member remove") || strings.Contains(fmt.Sprint(r.Checks), "passed") {
		t.Errorf("want all members, no removal and no passed check: %+v", r)
	}
	c.Heal()
	f, _ := o.finds("members " + old.Name + ": is down")
	o.apply(f)
	o.finds("no margin: 2 of 2")
}

func TestHealthyUnderWritesAndCompactions(t *testing.T) {
	c := newCluster(t, clustertest.Options{Kinds: mixed})
	c.Start(t)
	o := operator{t: t, at: c.Members[0]}
	o.healthy("hash")
	before := c.Leader(t).Status(t)
	r := o.doctor()
	if after := c.Leader(t).Status(t); after.RaftTerm == before.RaftTerm &&
		(after.RaftIndex != before.RaftIndex || len(r.Findings) > 0) {
		t.Errorf("raft index %d, then %d: %+v", before.RaftIndex, after.RaftIndex, r)
	}
	stop := churn(t, o.at)
	defer stop()
	for range 4 {
		// An election is a true finding, but never about the hashes.
		if r := o.doctor(); r.status("hash") == "failed" ||
			len(r.Findings) > 0 && c.Leader(t).Status(t).RaftTerm == before.RaftTerm {
			t.Fatalf("%+v", r)
		}
	}
	o.healthy("hash")
	stop()

	c.Members[1].Freeze(t)
	o.finds("members "+c.Members[1].Name+": is down", shortTimeouts...)
}

func put(t *testing.T, m *clustertest.Member, value string) {
	t.Helper()
	clustertest.Retry(t, "put", func(ctx context.Context) error {
		_, err := m.API.Put(ctx, &pb.PutRequest{Key: []byte("key"), Value: []byte(value)})
		return err
	})
}
