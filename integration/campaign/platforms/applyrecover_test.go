//go:build kubernetes

package platforms

import (
	"fmt"
	"testing"
)

const recoverQuorum = apply + " --recover"

func testApplyRecover(t *testing.T) {
	t.Run("Killed", testRecoverFromWAL)
	t.Run("Vanished", testRecoverVanishedFiles)
	t.Run("Backup", testRecoverPrefersTheBackup)
}

// writeKeys writes 20 keys through one member, so that this member has acknowledged all of them.
func (f *fleet) writeKeys(m *machine) {
	f.shell(asRoot + fmt.Sprintf("for n in {1..20}; do ETCDCTL_ENDPOINTS=${ETCDCTL_ENDPOINTS%%%%:*}://%s:2379 "+
		"troupectl put kept/$n yes; done", m.ip))
}

func (f *fleet) keptKeysAndRevision(before int64) {
	f.t.Helper()
	equal(f.t, f.shell(asRoot+"troupectl get --prefix kept/ --keys-only | grep -c ."), "20")
	if after := f.revision(); after <= before+20 {
		f.t.Errorf("the revision went from %d to %d", before+20, after)
	}
}

// All hosts lose power right after the writes, so the survivor has the last ones only in its WAL.
func testRecoverFromWAL(t *testing.T) {
	f := newFleet(t, 4)
	h := f.hosts
	f.task("found", "troupectl init"+specs(h[:3]...)+" --set backend-batch-interval=1h >/dev/null", apply+thisPackage)
	f.shell(asRoot + "troupectl put greeting hello")
	f.refuses(recoverQuorum, "has a quorum")
	onAll(t, h[1:3], "systemctl stop troupe")
	f.refuses(recoverQuorum, "Start those that are stopped")
	onAll(t, h[1:3], "systemctl start --no-block troupe")
	f.awaitQuorum()

	before := f.revision()
	f.writeKeys(h[0])
	for _, m := range h[:3] {
		m.powerOff(t)
	}
	h[0].boot(t)
	h[0].await(t, "systemctl is-active ssh")
	f.shell(certRevoke(h[1]))
	f.refuses(recoverQuorum, h[2].name+" is neither reachable nor revoked")
	f.shell(certRevoke(h[2]) + "; " + certMember(h[3]))
	f.admin.await(t, "troupectl apply --recover --dry-run"+thisPackage)
	f.refuses(recoverQuorum, "add --package")
	f.refuses("troupectl apply --recover"+thisPackage, "WRITES THAT ONLY", "add --yes")
	newKiller(&fleet{t: t, admin: f.admin, hosts: []*machine{h[0], h[3]}}).task("recover", "true",
		recoverQuorum+thisPackage)
	f.keptKeysAndRevision(before)
	f.finished([]*machine{h[0], h[3]})
}

// The cluster has moved from etcd, and needs a login, which nobody can grant without a quorum.
func testRecoverVanishedFiles(t *testing.T) {
	e := newFleet(t, 3).startEtcd("3.7", passwords)
	h := e.hosts
	e.task("move", e.initCommand(), apply+thisPackage)
	before := e.revision()
	e.writeKeys(h[0])
	onAll(t, h[1:], "systemctl stop troupe; rm -r "+dataDir+"/member")
	h[0].shell(t, "rm -r "+dataDir+"/member")
	e.admin.await(t, "troupectl apply --recover --dry-run")
	contains(t, e.task("recover", recoverQuorum), "its files have vanished")
	e.keptKeysAndRevision(before)
	contains(t, e.shell(asRoot+"troupectl auth status"), "Status: true")
}

func testRecoverPrefersTheBackup(t *testing.T) {
	f := newFleet(t, 3)
	h := f.hosts
	f.bootstrap(h)
	h[0].shell(t, "systemctl stop troupe")
	f.awaitQuorum()
	before := f.revision()
	f.writeKeys(h[1])
	f.awaitBackup()
	h[1].powerOff(t)
	h[2].powerOff(t)
	withoutShare := "unshare --mount sh -c 'mount -t tmpfs none /srv/nfs && " + recoverQuorum + "'"
	f.fails(certRevoke(h[1:]...)+"; "+withoutShare, "further than the survivors", "but root on "+h[0].ip+" can")
	f.fails(recoverQuorum, "further than the survivors", "--snapshot-file restored.db")
	f.task("restore", asRoot+"troupectl backup restore --snapshot-file restored.db", apply+" --restore restored.db")
	f.shell("test ! -e troupe-cluster/recovery") // or the next recovery would take its snapshots for new ones
	f.keptKeysAndRevision(before)
}
