package quickstart

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"troupe/integration/harness"
)

// TestSiteLossGuide types the guide's code blocks into one shell, once for each source of the data. Only ports and
// timing differ from what a reader gets.
func TestSiteLossGuide(t *testing.T) {
	t.Parallel()
	harness.TroupeOnly(t, "continuous backup and read-only learners")
	for _, source := range []struct {
		name    string
		block   int
		outcome string
	}{
		{"archive", 1, `Restored revision 2 .* into site.db\n$`},
		{"learner", 2, `(?s)site.db.*revision 2\b`},
	} {
		t.Run(source.name, func(t *testing.T) {
			sh, move := startSites(t)
			blocks := guideBlocks(t, "site-loss.md")
			if len(blocks) != 5 {
				t.Fatalf("the guide has %d code blocks, but the test knows 5", len(blocks))
			}
			sh.enter(t, move(blocks[0]), `\nhello\ngreeting\nhello\n$`)
			sh.enter(t, move(`until troupectl --endpoints 127.0.0.1:3379 status 2>&1 | grep -i 'no \(leader\|quorum\)'
do sleep 1; done`))
			sh.enter(t, move(blocks[source.block]), source.outcome)
			sh.enter(t, move(blocks[3]), `start at revision 1000000002\ngreeting\nhello\n$`)

			// Without fencing, the old site returns as a second cluster.
			sh.enter(t, move(`member 2
troupectl put late write
while troupectl --endpoints 127.0.0.1:2379,127.0.0.1:4379 del nothing; do sleep 1; done
kill $(cat m2.pid); wait $(cat m2.pid) || true`), "different clusters")
			sh.enter(t, move(blocks[4]), `create +late\nDry run: .* write: 1; to leave alone: 0\n$`)
			sh.enter(t, "kill $(cat m4.pid m5.pid m6.pid); wait")
		})
	}
}

// startSites returns a shell with the function `member`, and a function that moves the ports of members 2 to 6 in code.
func startSites(t *testing.T) (*shell, func(string) string) {
	base := harness.FreePorts(t, 10)
	moves := []string{":${n}379", fmt.Sprintf(":$((%d+2*n))", base-4), ":${n}380", fmt.Sprintf(":$((%d+2*n))", base-3)}
	for n := 2; n <= 6; n++ {
		moves = append(moves, fmt.Sprint(":", n, "379"), fmt.Sprint(":", base-4+2*n),
			fmt.Sprint(":", n, "380"), fmt.Sprint(":", base-3+2*n))
	}
	move := strings.NewReplacer(moves...).Replace
	sh := startServerShell(t, base)
	sh.enter(t, move(regexp.MustCompile(`(?s)^member\(\) .*?\n}\n`).FindString(guideBlocks(t, "clustering.md")[0])))
	return sh, move
}

// startServerShell returns a shell in which troupe is the server itself, and sleep is brief.
func startServerShell(t *testing.T, base int) *shell {
	troupe, err := harness.BinaryPath(harness.Troupe)
	must(t, err)
	sh := startShell(t, base)
	sh.enter(t, fmt.Sprintf(`mkdir bin; ln -s %q bin/troupe; PATH=$PWD/bin:$PATH
sleep() { command sleep 0.1; }`, troupe))
	return sh
}
