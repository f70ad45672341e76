//go:build slow

package quickstart

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"troupe/integration/harness"
)

// TestPointInTimeGuide types the guide's code blocks into one shell. It then imports keys that exist, are binary,
// or have leases.
func TestPointInTimeGuide(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	harness.TroupeOnly(t, "continuous backup")
	blocks := guideBlocks(t, "undo.md", "Revert a prefix")
	if len(blocks) != 2 {
		t.Fatalf("the guide has %d code blocks, but the test knows 2", len(blocks))
	}
	troupe, err := harness.BinaryPath(harness.Troupe)
	must(t, err)
	base := harness.FreePorts(t, 2)
	sh := startShell(t, base)
	sh.enter(t, fmt.Sprintf(`mkdir bin; ln -s %q bin/troupe; PATH=$PWD/bin:$PATH
export ETCD_LISTEN_CLIENT_URLS=http://127.0.0.1:%[2]d ETCD_ADVERTISE_CLIENT_URLS=http://127.0.0.1:%[2]d
export ETCD_LISTEN_PEER_URLS=http://127.0.0.1:%[3]d TROUPE_BACKUP_FLUSH_INTERVAL=50ms
sleep() { command sleep 0.1; }`, troupe, base, base+1))
	sh.enter(t, `export TROUPE_BACKUP_URL="$PWD/archive"
troupe --data-dir m1.etcd 2>m1.log & MEMBER=$!
while kill -0 $MEMBER && ! troupectl backup verify 2>/dev/null; do sleep 1; done`, `The backup is valid`)
	sh.enter(t, `troupectl put /app/colour blue
troupectl put /app/size large
troupectl del /app/ --prefix
troupectl put /orders/1 paid
while kill -0 $MEMBER && ! troupectl backup log /orders/ | grep PUT; do sleep 1; done`, `5 +PUT +- +/orders/1\n`)
	sh.enter(t, blocks[0], `4 +DELETE +/app/colour\n4 +DELETE +/app/size\n$`)
	revert := strings.TrimSpace(blocks[1]) + " --yes; troupectl get /app/size"
	const reverted = `(?s:.*)Keys reverted: 2\n.*\n/app/size\nlarge\n$`
	sh.enter(t, "FIRST=4 LAST=4\n"+revert, `the cluster's history`+reverted)
	sh.enter(t, "troupectl del /app/ --prefix; troupectl compact current")
	sh.enter(t, "FIRST=4 LAST=7\n"+revert, `the backup's chain`+reverted)

	sh.enter(t, `troupectl del /app/ --prefix
troupectl backup log /app/ --deletions
troupectl backup export /app/ --to-revision 3 -w json >app.jsonl
troupectl backup import app.jsonl --dry-run
troupectl backup import app.jsonl
troupectl get / --prefix`, `4 +DELETE +- +/app/colour\n(?s:.*)`+
		`create +/app/size\nDry run: .* 2;.*\ncreate +/app/colour\ncreate +/app/size\n`+
		`Keys written: 2\n/app/colour\nblue\n/app/size\nlarge\n/orders/1\npaid\n$`)

	// Taking the whole cluster back loses /orders/1.
	sh.enter(t, `kill $MEMBER; wait $MEMBER || true
troupectl backup restore --to-revision 3 --data-dir restored.etcd
troupe --data-dir restored.etcd 2>restored.log & MEMBER=$!
troupectl get / --prefix`, `start at revision 1\d{9}\n/app/colour\nblue\n/app/size\nlarge\n$`)

	// The keys are /app/size, and two of the form /l\xff? whose lease has ended.
	sh.enter(t, `cat >keys <<EOF
{"key":"L2FwcC9zaXpl","value":""}
{"key":"L2z/AA==","value":"AP8=","lease":7,"lease_ttl":3600}
{"key":"L2z/AQ==","value":"AP8=","lease":7,"lease_ttl":3600}
EOF
troupectl backup import keys
troupectl get /app/size`, `Keys written: 2\n.*left alone: 1 .*\n/app/size\nlarge\n$`)
	seen := len(sh.read("screen"))
	sh.enter(t, "troupectl get /l --prefix -w json", `"key":"L2z/AA==".*"value":"AP8="`)
	leases := regexp.MustCompile(`"lease":\d+`).FindAllString(sh.read("screen")[seen:], -1)
	if len(leases) != 2 || leases[0] != leases[1] {
		t.Errorf("got %v, want one new lease for both keys", leases)
	}
	sh.enter(t, "troupectl backup import --overwrite <keys; troupectl get /app/size", `Keys written: 3\n/app/size\n\n$`)
	sh.enter(t, "! troupectl backup import </dev/null", "the input is empty")
	sh.enter(t, "! troupectl get /app/ --prefix | troupectl backup import", "record 1 is not from")
	sh.enter(t, "kill $MEMBER; wait $MEMBER || true") // it must not write while its directory is removed
}
