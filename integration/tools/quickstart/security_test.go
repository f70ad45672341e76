//go:build slow

package quickstart

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"troupe/integration/harness"
)

const securityTools = "cat cp mv sleep grep"

// TestSecurityGuide types the page's code blocks into one shell. Only the ports and the timeouts differ.
func TestSecurityGuide(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	harness.TroupeOnly(t, "the manual")
	blocks := guideBlocks(t, "security.md", "Secure")
	rescue := guideBlocks(t, "security.md", "A lost root password") // the next test has these
	sh, move := startSites(t)
	sh.restrictPath(t, securityTools)
	sh.enter(t, "unset -f sleep")
	for _, block := range blocks {
		if !slices.Contains(rescue, block) {
			sh.enter(t, move(block))
		}
		if strings.Contains(block, "Trust only the new CA") {
			sh.enter(t, "troupectl doctor --sample 0 >report || true; cat report", `\npassed: .*certificates`)
			sh.enter(t, `grep -cF "$(grep token old-ca/cluster.json)" troupe-cluster/ca/cluster.json`, `1\n$`)
		}
	}
	want := `(?s)Authentication Enabled\nOK\n.*Revoked app.*Renewed.*greeting\nhello\n.*\nOK\n.*\ndenied\n$`
	if !regexp.MustCompile(want).MatchString(sh.read("screen")) {
		t.Errorf("the screen does not match %s", want)
	}
}

func TestLostRootPasswordGuide(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	harness.TroupeOnly(t, "the manual")
	blocks := guideBlocks(t, "security.md", "A lost root password")
	if len(blocks) != 3 {
		t.Fatalf("the guide has %d code blocks, but the test knows 3", len(blocks))
	}
	sh, move := startSites(t)
	sh.restrictPath(t, securityTools)
	sh.enter(t, move(`member 2 --initial-cluster m2=http://127.0.0.1:2380 --bcrypt-cost 4
troupectl put greeting hello
troupectl user add root:lost; troupectl auth enable
kill $(cat m2.pid); wait; unset ETCDCTL_ENDPOINTS`), "Authentication Enabled")
	sh.enter(t, move(blocks[0]))
	sh.enter(t, move(strings.Replace(blocks[1], "troupe $FLAGS", "member 2", 1)))
	sh.enter(t, `printf 'found\nfound\n' | `+move(blocks[2]), "Password updated")
	sh.enter(t, move(`kill $(cat m2.pid); wait; member 2
troupectl --endpoints 127.0.0.1:2379 --user root:found get greeting`), "hello")
	sh.enter(t, "kill $(cat m2.pid); wait")
}
