//go:build slow

package quickstart

import (
	"testing"

	"troupe/integration/harness"
)

// TestRecoveryGuide replaces a member, and then continues from a survivor. TestSiteLossGuide runs the guide's restore.
func TestRecoveryGuide(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	harness.TroupeOnly(t, "the manual")
	blocks := guideBlocks(t, "members.md", "Replace a member")
	if len(blocks) != 2 {
		t.Fatalf("the guide has %d code blocks, but the test knows 2", len(blocks))
	}
	sh, move := startSites(t)
	sh.enter(t, move(`unset -f sleep
CLUSTER=m2=http://127.0.0.1:2380,m3=http://127.0.0.1:3380,m4=http://127.0.0.1:4380
NAME=m4 PEER_URL=http://127.0.0.1:4380
for n in 2 3 4; do member $n --initial-cluster $CLUSTER; done
for n in 2 3 4; do troupectl --endpoints 127.0.0.1:${n}379 get greeting; done
kill -9 $(cat m4.pid); wait $(cat m4.pid) || true
rm -r m4.etcd
until troupectl put greeting hello; do sleep 1; done`))
	sh.enter(t, blocks[0], "ETCD_INITIAL_CLUSTER=")
	sh.enter(t, "member 4 --initial-cluster $CLUSTER --initial-cluster-state existing\n"+blocks[1], "promoted")
	sh.enter(t, move("until troupectl --endpoints 127.0.0.1:4379 get greeting; do sleep 1; done"), "hello")

	sh.enter(t, `kill -9 $(cat m3.pid m4.pid); kill $(cat m2.pid); wait
member 2 --force-new-cluster
troupectl get greeting
troupectl member list`, `hello\n\w+, started, m2, .*\n$`)
	sh.enter(t, "kill $(cat m2.pid); wait")
}
