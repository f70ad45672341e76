//go:build kubernetes

package platforms

import (
	"context"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

func TestChart(t *testing.T) {
	takeTurn(t)
	c := newCluster(t)
	t.Run("LargeBackup", c.testLargeBackup) // alone, because it stops the DNS
	// Two cores carry three clusters at a time.
	var lanes sync.WaitGroup
	defer lanes.Wait()
	lanes.Go(func() { t.Run("Guide", c.testGuide) })
	lanes.Go(func() { t.Run("Rolling", c.testRolling) })
	t.Run("Snapshot", c.testSnapshot)
	t.Run("Upgrade", c.testUpgrade)
}

// checkVariants has the API server judge the objects of other values. For a StatefulSet, Pod Security only warns.
func (s *site) checkVariants() {
	s.refuses("kubectl run open --image none --dry-run=server", "violates PodSecurity")
	s.refuses("kubectl create deployment open --image none --dry-run=server --warnings-as-errors", "violate PodSecurity")
	s.shell(`for values in troupe/values testdata/everything testdata/secrets; do
  helm template troupe "$CHART" -f "$CHART/../$values.yaml" --set openToAllPods=true >objects.yaml
  kubectl create --dry-run=server --validate=strict --warnings-as-errors -f objects.yaml
done`)
}

func (c *cluster) testGuide(t *testing.T) {
	s := c.newSite(t, "guide")
	s.secure(s.encryptedBackup())
	if c.ours() {
		s.checkVariants()
	}
	denials := s.startWithoutPassword()
	s.follow("Install", "")
	first := s.wantVoters(3)
	load := s.startWriter()
	s.awaitLeader("troupe-2")
	s.refuses(`helm upgrade troupe "$CHART" --reset-values`, "TLS cannot be turned on or off")

	s.follow("Grow", "")
	s.wantVoters(5)
	load.check(t)

	s.replaceOnADeadNode()
	if ids := s.wantVoters(5); ids["troupe-1"] == first["troupe-1"] || ids["troupe-0"] != first["troupe-0"] {
		t.Fatalf("the members were %v, and are %v", first, ids)
	}
	load.check(t)

	s.refuses(`helm upgrade troupe "$CHART" --reuse-values --set size=2`, "troupe-2, which is still a member")
	s.follow("Shrink", "")
	s.wantVoters(3)
	load.check(t)

	s.replaceCorrupt(load)
	load.check(t)

	load.stop()
	s.continueFromASurvivor(load)
	s.loseEverythingAndRestore(load)
	s.goBack(load)
	if denials.Load() == 0 {
		t.Error("the client without a password never reached the cluster")
	}
}

func (s *site) awaitLeader(pod string) {
	eventually(s.t, pod+" leads", func() error {
		out := s.shell("kubectl exec " + pod + " -- troupectl status")
		if !regexp.MustCompile(`\bleader\b`).MatchString(out) {
			return fmt.Errorf("its status is %s", out)
		}
		return nil
	})
}

// replaceOnADeadNode replaces troupe-1, whose kubelet confirms nothing.
func (s *site) replaceOnADeadNode() {
	if !s.ours() {
		s.follow("Replace a volume", "FORCE=")
		s.awaitReady(5)
		return
	}
	equal(s.t, s.shell("kubectl get pod troupe-1 -o 'jsonpath={.spec.nodeName}'"), s.doomed.name)
	s.doomed.powerOff(s.t)
	s.follow("Replace a volume", "FORCE=--force")
	s.awaitReady(5)
}

// replaceCorrupt raises CORRUPT for troupe-1, which makes all pods unready, and replaces it.
func (s *site) replaceCorrupt(load *writer) {
	id, err := strconv.ParseUint(s.wantVoters(3)["troupe-1"], 16, 64)
	must(s.t, err)
	must(s.t, s.throughService(load.password, func(ctx context.Context, c *clientv3.Client) error {
		_, err := pb.NewMaintenanceClient(c.ActiveConnection()).Alarm(ctx,
			&pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, MemberID: id, Alarm: pb.AlarmType_CORRUPT})
		return err
	}))
	s.shell("kubectl wait --timeout 3m --for condition=Ready=false pods --all")
	s.follow("Replace a volume", "FORCE=")
	s.follow("Clear a CORRUPT alarm", "")
	if s.wantVoters(3)["troupe-1"] == strconv.FormatUint(id, 16) {
		s.t.Fatal("the corrupt member is still there")
	}
}

func (s *site) continueFromASurvivor(load *writer) {
	before := s.wantVoters(3)
	s.shell("kubectl exec troupe-1 -- troupectl get any") // it now has every write
	s.shell("kubectl delete pvc data-troupe-0 data-troupe-2 --wait=false; kubectl delete pods troupe-0 troupe-2\n" +
		"until kubectl get pods troupe-0 troupe-2; do sleep 1; done")
	s.follow("Continue from a survivor", "SURVIVOR=troupe-1")
	s.shell(`until [ "$(kubectl exec troupe-1 -- troupectl member list | grep -c ', started,.*false$')" = 3 ]; do
  sleep 2
done`)
	s.awaitReady(3)
	if after := s.wantVoters(3); after["troupe-1"] != before["troupe-1"] || after["troupe-0"] == before["troupe-0"] {
		s.t.Fatalf("the members were %v, and are %v", before, after)
	}
	load.verify(s.t)
}

func (s *site) loseEverythingAndRestore(load *writer) {
	t := s.t
	last := load.mark(t, "last")
	s.shell("kubectl create secret generic troupe-key --from-file identity")
	s.awaitBackup("last")
	s.shell(deleteClaims + " --wait=false; kubectl delete pods --all")
	s.shell(`until kubectl logs --tail 100 -l app.kubernetes.io/name=troupe | grep 'troupectl backup restore'; do
  sleep 2
done`)
	equal(t, s.shell("kubectl get pods troupe-{0,1,2} -o 'jsonpath={..containerStatuses[0].ready}'"), "false false false")
	s.shell(`helm upgrade troupe "$CHART" --reuse-values --set updateStrategy=RollingUpdate`) // no obstacle to a restore
	s.follow("Restore", "")
	s.wantVoters(3)
	load.verify(t)
	restored := load.mark(t, "restored")
	if restored.ClusterId == last.ClusterId || restored.Revision < last.Revision+1e9 {
		t.Fatalf("the lost cluster was %v, and the restored one is %v", last, restored)
	}
}

func (s *site) goBack(load *writer) {
	// The new series begins after two minutes. Earlier writes are in its base, and not in its log.
	eventually(s.t, "the new series has a base", func() error {
		load.mark(s.t, "restored")
		return s.backupHas("restored")
	})
	kept := load.mark(s.t, "kept")
	load.mark(s.t, "undone")
	s.awaitBackup("undone")
	contains(s.t, s.follow("Check the backup", ""), "The backup is valid")
	s.follow("Go back in time", fmt.Sprint("USERS=latest MOMENT=", kept.Revision))
	s.wantVoters(3)
	load.verify(s.t)
	if got := s.shell(`for key in kept undone; do kubectl exec troupe-1 -- troupectl get $key; done`); got != "kept\nset" {
		s.t.Fatalf("the cluster has %q", got)
	}
}

func (s *site) awaitBackup(key string) {
	eventually(s.t, "the backup has "+key, func() error { return s.backupHas(key) })
}

func (s *site) backupHas(key string) error {
	if out := s.follow("Read the backup", "PREFIX="+key); !strings.Contains(out, "PUT") {
		return fmt.Errorf("its log is %s", out)
	}
	return nil
}
