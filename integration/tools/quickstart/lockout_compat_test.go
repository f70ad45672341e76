//go:build compat

package quickstart

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"troupe/integration/harness"
)

func TestLostRootPasswordGuide(t *testing.T) {
	t.Parallel()
	harness.TroupeOnly(t, "the manual")
	blocks := guideBlocks(t, "security.md", "A lost root password")
	if len(blocks) != 3 {
		t.Fatalf("the guide has %d code blocks, but the test knows 3", len(blocks))
	}
	sh, move := startSites(t)
	sh.enter(t, fmt.Sprintf("ln -s %q bin/etcdctl", harness.Peer(t, "etcdctl")))
	certificates := guideBlocks(t, "security.md", "Start a TLS cluster")[0]
	sh.enter(t, regexp.MustCompile(`(?s)new_ca\(\).*\n}\n`).FindString(certificates))
	sh.enter(t, move(`member 2 --initial-cluster m2=http://127.0.0.1:2380 --bcrypt-cost 4
troupectl put greeting hello
etcdctl user add root:lost; etcdctl auth enable
kill $(cat m2.pid); wait; unset ETCDCTL_ENDPOINTS`), "Authentication Enabled")
	sh.enter(t, blocks[0])
	sh.enter(t, move(strings.Replace(blocks[1], "troupe $FLAGS", "member 2", 1)))
	sh.enter(t, move("until echo found | "+strings.TrimSpace(blocks[2])+" --interactive=false; do sleep 1; done"))
	sh.enter(t, move(`kill $(cat m2.pid); wait; member 2
troupectl --endpoints 127.0.0.1:2379 --user root:found get greeting`), "hello")
	sh.enter(t, "kill $(cat m2.pid); wait")
}
