package quickstart

import (
	"fmt"
	"regexp"
	"testing"

	"troupe/integration/harness"
)

// TestPointInTimeGuide types the guide's code blocks into one shell. Only ports, timing and order differ from what a
// reader gets. It then imports keys that exist, are binary, or have leases.
func TestPointInTimeGuide(t *testing.T) {
	t.Parallel()
	harness.TroupeOnly(t, "continuous backup")
	outcomes := []string{
		`The backup is valid`,
		`5 +PUT +- +/orders/1\n`,
		`4 +DELETE +- +/app/colour\n\S+ +4 +DELETE +- +/app/size\n$`,
		`create +/app/size\nDry run: .* 2;.*\ncreate +/app/colour\ncreate +/app/size\n` +
			`Keys written: 2\n/app/colour\nblue\n/app/size\nlarge\n/orders/1\npaid\n$`,
		`start at revision 1000000003\n/app/colour\nblue\n/app/size\nlarge\n$`,
		`Restored revision \d+ .* into latest.db\n$`,
		`(?s)/n1.etcd\n.*/n2.etcd\n.*/n3.etcd\n.*start at revision 100000000\d\n$`,
	}
	blocks := guideBlocks(t, "point-in-time-restore.md", "Undo a deleted Kubernetes namespace") // see `just kubernetes`
	if len(blocks) != len(outcomes) {
		t.Fatalf("the guide has %d code blocks, but there are outcomes for %d", len(blocks), len(outcomes))
	}
	troupe, err := harness.BinaryPath(harness.Troupe)
	must(t, err)
	base := harness.FreePorts(t, 2)
	sh := startShell(t, base)
	sh.enter(t, fmt.Sprintf(`mkdir bin; ln -s %q bin/troupe; PATH=$PWD/bin:$PATH
export ETCD_LISTEN_CLIENT_URLS=http://127.0.0.1:%[2]d ETCD_ADVERTISE_CLIENT_URLS=http://127.0.0.1:%[2]d
export ETCD_LISTEN_PEER_URLS=http://127.0.0.1:%[3]d TROUPE_BACKUP_FLUSH_INTERVAL=50ms
sleep() { command sleep 0.1; }`, troupe, base, base+1))
	// The lost cluster is restored while the backup has only one series.
	for _, i := range []int{0, 1, 2, 3, 5, 6, 4} {
		sh.enter(t, blocks[i], outcomes[i])
	}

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
