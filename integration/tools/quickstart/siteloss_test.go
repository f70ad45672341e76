//go:build slow

package quickstart

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"troupe/integration/harness"
)

// loseSite starts m2, which stands for the first site, with an archive and the read-only learner m3. It then kills m2.
const loseSite = `member 2 --initial-cluster m2=http://127.0.0.1:2380 --backup-url "$PWD/archive"
until troupectl backup verify --url archive 2>/dev/null; do sleep 1; done
troupectl member add m3 --learner --peer-urls http://127.0.0.1:3380
member 3 --initial-cluster m2=http://127.0.0.1:2380,m3=http://127.0.0.1:3380 --initial-cluster-state existing \
  --learner-role read-only
troupectl put greeting hello
until troupectl --endpoints 127.0.0.1:3379 get greeting | grep hello; do sleep 1; done
until troupectl backup export greeting --exact --url archive 2>/dev/null; do sleep 1; done
kill -9 $(cat m2.pid)
until troupectl --endpoints 127.0.0.1:3379 status 2>&1 | grep -i 'no \(leader\|quorum\)'; do sleep 1; done
BACKUP_URL=archive OLD=127.0.0.1:2379 LEARNER=127.0.0.1:3379 NEW=127.0.0.1:4379 REVISION=2
CLUSTER=m4=http://127.0.0.1:4380,m5=http://127.0.0.1:5380,m6=http://127.0.0.1:6380`

// TestSiteLossGuide types the code blocks of the guide and of the restore that it refers to, once for each source of
// the data.
func TestSiteLossGuide(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	harness.TroupeOnly(t, "continuous backup and read-only learners")
	blocks, restore := guideBlocks(t, "restore.md", "A lost site"), guideBlocks(t, "restore.md", "Restore the cluster")
	if len(blocks) != 2 || len(restore) != 3 {
		t.Fatalf("the guides have %d and %d code blocks, but the test knows 2 and 3", len(blocks), len(restore))
	}
	for _, source := range []struct{ name, commands, outcome string }{
		{"archive", restore[0], `Restored revision 2 .* into backup.db\n$`},
		{"learner", blocks[0] + "mv learner.db backup.db", `(?s)learner.db.*revision 2\b`},
	} {
		t.Run(source.name, func(t *testing.T) {
			sh, move := startSites(t)
			sh.enter(t, move(loseSite), `\nhello\ngreeting\nhello\n`)
			sh.enter(t, source.commands, source.outcome)
			sh.enter(t, move(`kill $(cat m3.pid); wait
for n in 4 5 6; do
NAME=m$n DATA_DIR=m$n.etcd PEER_URL=http://127.0.0.1:${n}380
`+restore[2]+`member $n --backup-url "$PWD/archive-2"
done
troupectl --endpoints $NEW get greeting`), `start at revision 1\d{9}\ngreeting\nhello\n$`)

			// Without fencing, the old site returns as a second cluster.
			sh.enter(t, `member 2
troupectl put late write
while troupectl --endpoints $OLD,$NEW del nothing; do sleep 1; done`, "different clusters")
			sh.enter(t, blocks[1], `create +late\nDry run: .* write: 1; to leave alone: 0\n$`)
			sh.enter(t, "kill $(cat m2.pid m4.pid m5.pid m6.pid); wait")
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
	bootstrap := guideBlocks(t, "clustering.md", "Bootstrap")[0]
	sh.enter(t, move(regexp.MustCompile(`(?s)^member\(\) .*?\n}\n`).FindString(bootstrap)))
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
