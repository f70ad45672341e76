//go:build kubernetes

package platforms

import (
	"fmt"
	"strings"
	"testing"
)

const toEtcd = apply + " --to-etcd"

// The parts run one after the other, so that the times which they log mean something.
func TestFromEtcd(t *testing.T) {
	takeTurn(t)
	for _, c := range []struct {
		release string
		access  access
	}{
		{"3.5", plainHTTP}, {"3.5", passwords}, {"3.6", plainHTTP}, {"3.6", certificates}, {"3.7", plainHTTP},
		{"3.7", passwords},
	} {
		t.Run(fmt.Sprint("Back-", c.release, "-", c.access), func(t *testing.T) { testMoveAndBack(t, c.release, c.access) })
	}
	t.Run("Tasks-tls", func(t *testing.T) { testTasksAfterMove(t, "3.5", passwords) })
	t.Run("Tasks-http", func(t *testing.T) { testTasksAfterMove(t, "3.7", plainHTTP) })
	t.Run("Refusals", testMoveRefusals)
	t.Run("Reversal", testMoveReversal)
	t.Run("Killed", testMoveKilled)
	t.Run("PowerCuts", testMovePowerCuts)
	t.Run("Debian", testMoveFromDebian)
	t.Run("Playbook", testPlaybookDropIn)
}

func testMoveAndBack(t *testing.T, release string, how access) {
	e := newFleet(t, 3).startEtcd(release, how)
	apps := e.appPIDs()
	e.unchangedBy(func() { e.task("read etcd", e.initCommand()) })
	members := e.shell(asRoot + "troupectl member list")

	w := e.startTraffic(3)
	for _, m := range e.members {
		m.shell(t, "systemctl restart --job-mode=ignore-requirements etcd")
		e.admin.await(t, asRoot+"troupectl endpoint health")
	}
	t.Log("a rolling restart of etcd:")
	w.finish()

	w = e.startTraffic(3)
	plan := e.task("move", apply+thisPackage)
	w.finish()
	if renews := strings.Contains(plan, "YOU RENEW"); renews != (how != plainHTTP) {
		t.Errorf("the plan mentions renewals: %v", renews)
	}
	e.serves("troupe")
	equal(t, e.appPIDs(), apps)
	e.shell("troupectl snapshot verify troupe-cluster/before-troupe.db")
	e.shell(`[ ! -e ca.key ] || ! grep -rF -e "$(sed -n 3p ca.key)" troupe-cluster`)
	onAll(t, e.members, "grep -x 'quota-backend-bytes: 3000000000' "+settings+"; ! grep -E 'auto-|audit|backup' "+settings)
	e.unchangedBy(func() { contains(t, e.task("nothing to do", apply), "Nothing to do") })

	e.members[0].shell(t, "rmdir /var/lib/etcd") // somebody has tidied up
	w = e.startTraffic(0)
	e.task("go back", toEtcd)
	w.finish()
	e.serves("etcd")
	equal(t, e.appPIDs(), apps)
	equal(t, e.shell(asRoot+"troupectl member list"), members)
	onAll(t, e.members, "test -z \"$(find /etc/systemd/system -name '*troupe*.conf' -o -name '*troupe*.mount')\"")
	contains(t, e.task("nothing to do", toEtcd), "Nothing to do")
}

func testTasksAfterMove(t *testing.T, release string, how access) {
	e := newFleet(t, 4).startEtcd(release, how)
	h := e.hosts
	e.task("move", e.initCommand(), apply+thisPackage)
	onAll(t, e.members, "systemctl restart etcd; test ! -e /var/lib/etcd/member") // as a playbook would
	for _, m := range e.members {
		m.powerOff(t)
		m.boot(t)
	}
	e.serves("troupe")
	onAll(t, e.members, "systemctl start app; test ! -e /var/lib/etcd/member")
	h[1].shell(t, "test -e /var/lib/volumes/troupe/member/snap/db")

	e.refuses("troupectl cert client web", "your CA")
	e.refuses("troupectl cert renew", "etcd-*")
	e.refuses("troupectl cert revoke root", "user delete")
	e.refuses(apply+" --adopt", "If the directory is lost")
	w := e.startTraffic(0)
	e.task("upgrade and change a setting", setForAll(metricsKey, metricsURL), apply+nextPackage)
	onAll(t, e.members, getMetrics)
	e.refuses(toEtcd, metricsKey)
	// provide issues a member's certificates, and puts them into its folder.
	provide := func(m *machine) string {
		return issue + fmt.Sprintf("issue %s %s; for use in server peer; do for ext in crt key; do "+
			"cp %[1]s.$ext troupe-cluster/members/%[1]s/etcd-$use.$ext; done; done", m.name, m.ip)
	}
	if how != plainHTTP {
		e.task("renew", provide(h[0]), apply)
		e.admin.await(t, "openssl s_client -connect "+h[0].ip+":2379 </dev/null 2>/dev/null | openssl x509 | "+
			"cmp - "+h[0].name+".crt")
		contains(t, e.shell("troupectl cert list"), "own-ca")
		e.refuses(toEtcd, "/etc/etcd/own.")
	}
	e.task("add a member", "troupectl cert member"+specs(h[3]))
	if how != plainHTTP {
		e.fails(apply+nextPackage, "etcd-peer.crt", "your own CA")
		e.shell(provide(h[3]))
	}
	e.task("grow", apply+nextPackage)
	e.refuses(toEtcd, "the members have changed")
	e.task("shrink", certRevoke(h[0]), apply)
	e.task("replace a member on its host", certRevoke(h[1]), certMember(h[1]), apply+nextPackage)
	w.finish()
	h[0].shell(t, "systemctl restart etcd; test -z \"$("+running+")\"")
	e.members = h[1:]
	e.serves("troupe")

	users := e.shell(asRoot + "troupectl auth status | head -1")
	e.task("restore", asRoot+"troupectl snapshot save saved.db; troupectl put greeting discarded",
		apply+" --restore saved.db")
	equal(t, e.shell(asRoot+getGreeting), "hello")
	equal(t, e.shell(asRoot+"troupectl auth status | head -1"), users)
	onAll(t, e.members, "! grep auto- "+settings)
	w = e.startTraffic(0)
	contains(t, e.task("nothing to do", apply), "Nothing to do")
	w.finish()
}

func testMoveRefusals(t *testing.T) {
	e := newFleet(t, 4).startEtcd("3.5", withoutUsers)
	first := e.members[0]
	restartWith := func(variable string) {
		first.shell(t, "sed -i '/^#added/,$d' /etc/etcd.env; printf '#added\\n%s\\n' "+variable+" >>/etc/etcd.env")
		first.shell(t, "systemctl restart etcd")
	}
	e.refuses("troupectl init --from-etcd "+e.hosts[3].ip, "does not run here", "kubeadm.md")
	restartWith("ETCD_ENABLE_V2=true")
	e.refuses(e.initCommand(), "enable-v2 cannot be carried over")
	restartWith("ETCD_LOG_OUTPUTS=/var/log/etcd.log")
	e.refuses(e.initCommand(), "--set log-outputs=")
	e.shell("test ! -e troupe-cluster")
	contains(t, e.task("read etcd", e.initCommand()+" --set log-outputs="), "a member's certificate")

	for _, c := range []struct{ change, undo, text string }{
		{"echo ETCD_MAX_TXN_OPS=500 >>/etc/etcd.env", "sed -i '$d' /etc/etcd.env", "/etc/etcd.env"},
		{"mount --mkdir -t tmpfs tmpfs " + dataDir, "umount " + dataDir + "; rm -r /var/lib/troupe", "mount point"},
		{"echo >>/etc/etcd/own.crt", "sed -i '$d' /etc/etcd/own.crt", "/etc/etcd/own.crt"},
	} {
		first.shell(t, c.change)
		e.refuses(apply+thisPackage, c.text)
		first.shell(t, c.undo)
	}
	e.refuses(asRoot+"troupectl snapshot save saved.db; "+apply+thisPackage+" --restore saved.db", "has not moved")
	e.fails(setForAll("snapshot-cuont", "5")+"; "+apply+thisPackage, "snapshot-cuont")
	e.serves("etcd")
	e.task("move", "sed -i /snapshot-cuont/d troupe-cluster/settings.yaml", apply+thisPackage)

	first.shell(t, "mv /usr/local/bin/etcd{,.gone}")
	e.refuses(toEtcd, "no longer installed")
	first.shell(t, "mv /usr/local/bin/etcd{.gone,}")
	e.shell(asRoot + "troupectl downgrade cancel")
	e.admin.await(t, "curl -fsS --cacert ca.crt --cert root.crt --key root.key https://"+first.ip+
		":2379/version | grep 'cluster\":\"3.7'")
	e.refuses(toEtcd, "the cluster version has been raised")
	e.serves("troupe")
}

// The last member of etcd 3.6 runs troupe, but never counts as ready. So the cluster version has risen when apply
// reverses its move.
func testMoveReversal(t *testing.T) {
	e := newFleet(t, 3).startEtcd("3.6", plainHTTP)
	e.shell(e.initCommand())
	const dropIn = "/etc/systemd/system/troupe.service.d/fault.conf"
	last := e.members[2]
	e.shell(asRoot + "troupectl move-leader $(troupectl member list | grep ', " + last.name + ",' | cut -d, -f1)")
	for _, fault := range []string{"ExecStartPre=/bin/false", "ExecStartPost=/bin/sleep 1000"} {
		last.write(t, dropIn, []byte("[Service]\n"+fault+"\n"))
		last.shell(t, "systemctl daemon-reload")
		e.fails(apply+thisPackage+" --timeout 25s", last.name+" runs etcd again")
		equal(t, last.shell(t, running), "etcd")
		e.admin.await(t, asRoot+"troupectl endpoint health")
	}
	e.task("take the others back", toEtcd)
	e.serves("etcd")
}

func testMoveKilled(t *testing.T) {
	e := newFleet(t, 3).startEtcd("3.6", plainHTTP)
	w := e.startTraffic(3)
	k := newKiller(e.fleet)
	k.task("move", e.initCommand(), apply+thisPackage)
	k.task("go back", "true", toEtcd)
	w.finish()
	e.serves("etcd")
}

// cuttingCommand stands before a program in the host's PATH. The first time that a move calls it with these arguments,
// it runs the program, and then waits for the test to cut the power.
const cuttingCommand = `#!/bin/bash
/usr/bin/${0##*/} "$@" || exit
case "${0##*/} $*" in
'mv -T '*/member | 'systemctl stop '* | 'systemctl '*able* | 'systemctl start '* | chown\ -R*)
  if mkdir "/root/cut/$(sha256sum <<<"$0 $*" | cut -c-16)" 2>/dev/null; then touch /run/cut; sleep 1000; fi ;;
esac`

// The host with the volume of its own loses power after each command that changes who has or runs the member.
func testMovePowerCuts(t *testing.T) {
	e := newFleet(t, 3).startEtcd("3.5", plainHTTP)
	e.shell(e.initCommand())
	m := e.members[1]
	for _, program := range []string{"mv", "systemctl", "chown"} {
		m.write(t, "/usr/local/sbin/"+program, []byte(cuttingCommand))
		m.shell(t, "chmod +x /usr/local/sbin/"+program+"; ln -s ../sbin/"+program+" /usr/local/bin")
	}
	for _, c := range [][2]string{{apply + thisPackage, "troupe"}, {toEtcd, "etcd"}} {
		m.shell(t, "mkdir /root/cut")
		cuts := 0
		for ; e.runUntilCut(c[0], m); cuts++ {
			m.shell(t, "test $("+running+" | wc -l) -le 1; test $(find /var/lib/etcd -name db | wc -l) = 1")
		}
		m.shell(t, "rm -r /root/cut")
		if t.Logf("%s: %d power cuts", c[0], cuts); cuts < 4 {
			t.Errorf("only %d commands were seen", cuts)
		}
		e.serves(c[1])
	}
}

// runUntilCut requires that a run succeeds, unless the machine asks for a power cut. It then boots the machine again.
func (e *etcdFleet) runUntilCut(command string, m *machine) (cut bool) {
	signal := fmt.Sprintf("/proc/%d/root/run/cut", m.systemd)
	if cut = e.runUntil(command, signal); cut {
		m.powerOff(e.t)
		m.boot(e.t)
		m.await(e.t, "systemctl is-active ssh")
	}
	return cut
}

const etcdDefaults = `ETCD_LISTEN_CLIENT_URLS="http://%[1]s:2379,http://127.0.0.1:2379"
ETCD_ADVERTISE_CLIENT_URLS="http://%[1]s:2379"
ETCD_LISTEN_PEER_URLS="http://%[1]s:2380"
ETCD_INITIAL_ADVERTISE_PEER_URLS="http://%[1]s:2380"
ETCD_INITIAL_CLUSTER="%[2]s"`

func testMoveFromDebian(t *testing.T) {
	f := newFleet(t, 3)
	e := &etcdFleet{fleet: f, members: f.hosts, scheme: "http"}
	for _, m := range e.members {
		m.shell(t, installEtcd+"; systemctl stop etcd; rm -r /var/lib/etcd/default")
		m.write(t, "/etc/default/etcd", fmt.Appendf(nil, etcdDefaults, m.ip, initialCluster(e.members)))
	}
	onAll(t, e.members, "systemctl start --no-block etcd")
	onAll(t, e.members, "systemctl start etcd")
	first := e.members[0]
	first.shell(t, "etcdctl put greeting old")
	members := first.shell(t, "etcdctl member list")
	contains(t, e.task("move", e.initCommand(), apply+thisPackage), "THE CLUSTER DOES NOT SERVE")
	e.serves("troupe")
	first.shell(t, "etcdctl put greeting lost")
	e.refuses(toEtcd, "Go back to etcd 3.4")
	onAll(t, e.members, manual(t, "from-etcd.md", "Go back to etcd 3.4")[0])
	if out := e.task("start etcd", toEtcd); strings.Contains(out, "problems") {
		t.Error("the plan foresees problems")
	}
	wantGreeting(t, e.members, "etcd", "old")

	newKiller(f).task("move again", "true", apply)
	e.serves("troupe")
	first.shell(t, "etcdctl put greeting new; "+installEtcd)
	onAll(t, e.members, manual(t, "from-etcd.md", "Remove etcd")[0]+"test ! -e /var/lib/etcd/default")
	first.powerOff(t)
	first.boot(t)
	wantGreeting(t, e.members, "troupe", "new")
	equal(t, first.shell(t, "etcdctl member list"), members)
	e.task("upgrade", apply+nextPackage)
}

func testPlaybookDropIn(t *testing.T) {
	e := newFleet(t, 3).startEtcd("3.7", plainHTTP)
	m := e.members[0]
	app := m.shell(t, appPID)
	m.shell(t, installDeb+"\n"+manual(t, "from-etcd.md", "Hosts that a playbook goes on managing")[0])
	m.shell(t, "cmp /usr/bin/troupe /proc/$(systemctl show --value --property MainPID etcd)/exe")
	equal(t, m.shell(t, getGreeting), "hello")
	equal(t, m.shell(t, appPID), app)
	e.refuses(e.initCommand(), "another program than etcd")
}
