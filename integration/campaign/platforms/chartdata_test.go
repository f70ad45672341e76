//go:build kubernetes

package platforms

import (
	"fmt"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/integration/harness"
)

const deleteClaims = "kubectl delete pvc -l app.kubernetes.io/instance=troupe"

// testLargeBackup checks a backup of so many keys that the member and the check would not fit one memory limit.
func (c *cluster) testLargeBackup(t *testing.T) {
	const keys, batch = 512_000, 128
	s := c.newSite(t, "large")
	s.shell(createBackupClaim + `
helm install troupe "$CHART" -f values.yaml --set size=1,backup.claim=backups \
  --set backup.verify.resources.limits.memory=256Mi`)
	s.awaitReady(1)
	client, err := s.newClient(t.Context(), "")
	must(t, err)
	defer client.Close()
	for first := 0; first < keys; first += batch {
		var puts []clientv3.Op
		for i := range batch {
			text := fmt.Sprintf("%0100d", first+i)
			puts = append(puts, clientv3.OpPut(text, text))
		}
		_, err := client.Txn(harness.Context(t, limit)).Then(puts...).Commit()
		must(t, err)
	}
	eventually(t, "the check covers the last revision", func() error {
		out := s.follow("Check the backup", "")
		contains(t, out, "The backup is valid")
		if !strings.Contains(out, fmt.Sprint(keys/batch+1)) {
			return fmt.Errorf("it printed %s", out)
		}
		return nil
	})
	contains(t, s.follow("Save a snapshot", ""), fmt.Sprint(keys, " keys"))
	equal(t, s.shell("kubectl get pod troupe-0 -o 'jsonpath={..restartCount}'"), "0")
	s.shell("kubectl exec troupe-0 -- etcdctl --endpoints troupe-0.troupe:2379 endpoint health")
	if c.ours() {
		c.main.shell(t, "systemctl kill --signal STOP coredns")
		defer c.main.shell(t, "systemctl kill --signal CONT coredns")
		s.shell("kubectl exec troupe-0 -- troupectl get any")
		s.refuses("kubectl exec troupe-0 -- troupectl --endpoints troupe-0.troupe:2379 get any", "check the DNS")
	}
}

// testSnapshot carries the data into a new cluster, whose backup the CronJob then checks, and damages a volume there.
func (c *cluster) testSnapshot(t *testing.T) {
	s := c.newSite(t, "snapshot")
	s.secure("")
	s.follow("Install", "")
	load := s.startWriter()
	load.check(t)
	load.stop()
	old := load.mark(t, "old")
	s.follow("Save a snapshot", "")
	const fromSnapshot = ` troupe "$CHART" -f values.yaml --set restore.fromSnapshot=true`
	s.refuses("helm upgrade"+fromSnapshot, "only for `helm install`")
	s.shell("helm uninstall troupe --wait")
	s.refuses("helm install"+fromSnapshot, "left from another cluster")
	s.shell(deleteClaims + "\n" + createBackupClaim + `
echo 'backup: {claim: backups, verify: {schedule: "* * * * *", maxAge: 5m}}' >>values.yaml`)

	s.follow("Start from a snapshot", "")
	s.wantVoters(3)
	load.verify(t)
	if restored := load.mark(t, "new"); restored.ClusterId == old.ClusterId || restored.Revision < old.Revision+1e9 {
		t.Fatalf("the old cluster was %v, and the new one is %v", old, restored)
	}
	if c.ours() {
		s.healDamage(load)
	}
	s.shell("kubectl wait --timeout 3m --for 'jsonpath={.status.lastSuccessfulTime}' cronjob/troupe-verify")
}

// healDamage changes a key in the database of a running member, and lets a snapshot come across it. From then on it
// only watches.
func (s *site) healDamage(load *writer) {
	before := s.wantVoters(3)
	data := s.shell("kubectl get pvc data-troupe-1 -o 'jsonpath=/var/lib/volumes/{.spec.volumeName}/data'")
	s.main.shell(s.t, "cd "+data+`/member/snap
grep -abo load/000000000 db >/root/offsets
for offset in $(cut -d : -f 1 /root/offsets); do printf X | dd of=db bs=1 seek=$offset conv=notrunc; done`)
	s.shell("! kubectl exec troupe-1 -- troupectl snapshot save - >/dev/null")
	s.shell(`until kubectl exec troupe-0 -- troupectl member list | grep -v ^` + before["troupe-1"] +
		` | grep ', troupe-1,.*false$'; do sleep 2; done`)
	s.awaitReady(3)
	s.wantVoters(3)
	s.t.Log("troupe-1 has healed from:", s.main.shell(s.t, "cat "+data+"/damaged/1/reason"))
	equal(s.t, s.shell("kubectl exec troupe-1 -- troupectl get load/000000000 --print-value-only"), "set")
	load.verify(s.t)
}
