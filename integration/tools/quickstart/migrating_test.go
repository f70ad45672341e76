//go:build compat

package quickstart

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"troupe/integration/harness"
)

// swapBesideALearner runs the guide's checks while an ordinary learner, which refuses them, is listed with its URL.
// That must have the log first: with an empty one it knows no member that could tell it of its removal.
const swapBesideALearner = `retry troupectl member add m5 --learner --peer-urls http://127.0.0.1:5380
member 5 --initial-cluster $CLUSTER,m5=http://127.0.0.1:5380 --initial-cluster-state existing
joined() { test -n "$(id_of m5)" && troupectl --endpoints 127.0.0.1:5379 get greeting --consistency s; }
retry joined && swap troupe 5 2>&1 && troupectl member remove $(id_of m5)
wait $(cat m5.pid) || true; rm -r m5.etcd`

// TestMigratingGuide types the guide's code blocks into one shell, with etcd 3.5 as etcd.
func TestMigratingGuide(t *testing.T) {
	t.Parallel()
	harness.TroupeOnly(t, "it shares a cluster with etcd 3.5")
	sh, move := startSites(t)
	sh.enter(t, fmt.Sprintf("ln -s %q bin/etcd; sleep() { command sleep 0.5; }",
		harness.Peer(t, "etcd-3.5")))
	const hash = `http://\S+, (\d+), \d+\n`
	hashes := func(members int) string { return fmt.Sprintf("(%s){%d}$", hash, members) }
	outcomes := []string{
		`OK\n$`, `greeting\nhello\n$`, hashes(4), `removed from cluster`, hashes(3), hashes(3), hashes(3),
		`(?s)cancel success, cluster version 3\.7.*, 3\.7\.0,`,
	}
	blocks := guideBlocks(t, "migrating.md", "Before you start", "Try it as a learner", "Swap the binary", "Go back",
		"Move to new machines", "Finish a move from 3.5")
	if len(blocks) != len(outcomes) {
		t.Fatalf("the guide has %d code blocks, but the test knows %d", len(blocks), len(outcomes))
	}
	for i, block := range blocks {
		sh.enter(t, move(block), outcomes[i])
		if strings.HasPrefix(block, "swap()") {
			sh.enter(t, move(swapBesideALearner), `(?s)is healthy.*removed from cluster`)
		}
	}
	sh.enter(t, move(`troupectl snapshot restore last-of-3.5.db --data-dir m5.etcd --name m5 \
  --initial-cluster m5=http://127.0.0.1:5380 --initial-advertise-peer-urls http://127.0.0.1:5380
SERVER=etcd member 5
retry troupectl --endpoints 127.0.0.1:5379 get greeting`), `hello\n$`)
	printed := regexp.MustCompile(hash).FindAllStringSubmatch(sh.read("screen"), -1)
	for _, line := range printed {
		if line[1] != printed[0][1] {
			t.Errorf("the hashes differ: %q and %q", printed[0][0], line[0])
		}
	}
}
