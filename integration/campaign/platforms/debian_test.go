//go:build kubernetes

package platforms

import (
	"regexp"
	"strings"
	"testing"
	"time"
)

const (
	installDeb  = "dpkg --install /shared/dist/*.deb"
	installEtcd = "dpkg --install /opt/etcd-packages/*.deb"
	settings    = "/etc/troupe/troupe.yaml"
	mainPID     = "systemctl show --value --property MainPID troupe"
	getGreeting = "troupectl get greeting --print-value-only"
)

// makeNewerDeb writes newer.deb, with the newer build and a higher version.
const makeNewerDeb = `dpkg-deb --raw-extract /shared/dist/*.deb newer
cp /shared/bin/troupe-newer newer/usr/bin/troupe
sed -i '/^Version:/s/$/.1/' newer/DEBIAN/control
dpkg-deb -Znone --build newer`

func TestDebian(t *testing.T) {
	takeTurn(t)
	inParallel(t, map[string]func(*testing.T){
		"Service": testService, "Cluster": testDebianCluster, "BesideEtcd": testBesideEtcd,
	})
}

func testService(t *testing.T) {
	m := newMachines(t, 1)[0]
	out := m.shell(t, "cd /shared/dist; export SUDO_EDITOR=true\n"+manual(t, "installing.md", "Debian package")[0])
	contains(t, out, "systemctl enable")
	contains(t, m.shell(t, "/usr/bin/troupe --version"), "troupe Version: "+version)
	equal(t, m.shell(t, "systemd-analyze verify troupe.service 2>&1"), "")
	m.shell(t, `for program in troupe troupectl; do cmp {/usr,/shared}/bin/$program; done
. /usr/share/bash-completion/completions/troupectl; complete -p troupectl
troupectl put greeting hello; troupectl snapshot save backup.db
systemctl stop troupe; rm -r /var/lib/troupe/data`)
	contains(t, m.shell(t, "! sudo -u troupe troupectl snapshot restore backup.db --data-dir /tmp/d 2>&1"), "sudo cat")
	m.shell(t, manual(t, "restore.md", "Restore the cluster")[1]+"systemctl start troupe")
	equal(t, m.shell(t, getGreeting), "hello")

	const process = "systemctl show troupe --property MainPID"
	before := m.shell(t, process)
	m.shell(t, "systemctl reload troupe")
	m.await(t, "journalctl | grep 'received SIGHUP'")
	equal(t, m.shell(t, getGreeting), "hello")
	equal(t, m.shell(t, process), before)

	m.shell(t, "systemctl kill --signal KILL troupe")
	m.await(t, "systemctl show troupe | grep -x NRestarts=1; systemctl is-active troupe")
	checkSandbox(t, m)
}

func checkSandbox(t *testing.T, m *machine) {
	const data = "data-dir: /var/lib/troupe/data\n"
	restart := func(config, dropIn string) {
		m.write(t, settings, []byte(config))
		m.write(t, "/etc/systemd/system/troupe.service.d/test.conf", []byte("[Service]\n"+dropIn))
		m.shell(t, `systemctl daemon-reload; systemctl stop troupe; systemctl reset-failed
systemctl start --no-block troupe`)
	}
	m.shell(t, "install -d -o troupe /var/tmp/{data,backups} /home/data")
	for config, want := range map[string]string{
		"data-dir: /var/tmp/data":             "/var/tmp/data.*ReadWritePaths=",
		"data-dir: /home/data":                "/home/data.*ProtectHome=",
		data + "backup-dir: /var/tmp/backups": "/var/tmp/backups.*ReadWritePaths=",
	} {
		restart(config, "")
		m.await(t, "journalctl | grep '"+want+"'")
	}
	restart(data+"backup-dir: /var/tmp/backups", "ReadWritePaths=/var/tmp/backups")
	m.await(t, "journalctl -u troupe | grep 'saved a scheduled backup'")
	m.shell(t, "systemctl stop troupe; troupectl snapshot verify /var/tmp/backups/*.db")

	equal(t, m.shell(t, "systemctl show --value --property LimitMEMLOCK troupe"), "infinity")
	dropIn := ""
	if m.shell(t, "ulimit -l unlimited || echo capped") == "capped" {
		t.Log("the host caps locked memory, so a capability stands in for LimitMEMLOCK=")
		dropIn = "CapabilityBoundingSet=CAP_IPC_LOCK\nAmbientCapabilities=CAP_IPC_LOCK"
	}
	restart(data+"memory-mlock: true", dropIn)
	m.await(t, "systemctl is-active troupe; grep 'VmLck:.*[1-9]' /proc/$("+mainPID+")/status")
}

// initialCluster lists the machines under their host names.
func initialCluster(machines []*machine) string {
	var members []string
	for _, m := range machines {
		members = append(members, m.name+"=http://"+m.ip+":2380")
	}
	return strings.Join(members, ",")
}

// configure turns on every example of the packaged configuration except TLS.
func (m *machine) configure(t *testing.T, all []*machine) {
	config := regexp.MustCompile(`(?m)^#([\w-]+: )`).ReplaceAllString(string(m.read(t, settings)), "$1")
	config = strings.NewReplacer("name: m1", "name: "+m.name, "192.0.2.1", m.ip).Replace(config)
	config = regexp.MustCompile(`(?m)^(initial-cluster:).*`).ReplaceAllString(config, "$1 "+initialCluster(all))
	m.write(t, settings, []byte(config))
}

func testDebianCluster(t *testing.T) {
	const link = " -L /etc/systemd/system/multi-user.target.wants/troupe.service"
	const status = "systemctl show --value --property StatusText troupe"
	machines := newMachines(t, 3)
	for _, m := range machines {
		m.shell(t, installDeb+"; test !"+link)
		equal(t, m.shell(t, mainPID+"; stat -c '%U:%G %a' /var/lib/troupe"), "0\ntroupe:troupe 700")
		m.configure(t, machines)
		m.shell(t, "systemctl enable troupe")
	}
	first := machines[0]
	first.powerOff(t)
	first.boot(t) // without a quorum
	first.await(t, status+" | grep 'waits for its cluster.*leader'")
	onAll(t, machines, "systemctl start --no-block troupe")
	onAll(t, machines, "systemctl start troupe")
	equal(t, first.shell(t, status), "")
	first.shell(t, "troupectl put greeting hello")

	for _, m := range machines {
		before := m.shell(t, mainPID+"; cat "+settings)
		m.shell(t, installDeb)
		equal(t, m.shell(t, mainPID+"; cat "+settings), before)
		equal(t, m.shell(t, "systemctl show --value --property NeedDaemonReload troupe"), "no")
		m.shell(t, "dpkg --remove troupe; grep ^name: "+settings+"; test"+link+"; ! pgrep -x troupe")
		m.shell(t, "dpkg --purge troupe; test ! -e "+settings+"; test !"+link)
	}
	for _, m := range machines {
		m.shell(t, installDeb)
		m.configure(t, machines)
		m.shell(t, "systemctl start --no-block troupe")
	}
	wantGreeting(t, machines, "troupe", "hello")

	onAll(t, machines, makeNewerDeb+"\nPACKAGE=newer.deb\n"+manual(t, "maintenance.md", "Upgrade")[0])
	onAll(t, machines, "cmp /shared/bin/troupe-newer /proc/$("+mainPID+")/exe")
	wantGreeting(t, machines, "troupe", "hello")
}

func onAll(t *testing.T, machines []*machine, script string) {
	t.Helper()
	for _, m := range machines {
		m.shell(t, script)
	}
}

func wantGreeting(t *testing.T, machines []*machine, service, want string) {
	t.Helper()
	for _, m := range machines {
		m.await(t, "systemctl is-active "+service)
		equal(t, m.shell(t, getGreeting), want)
	}
}

// An empty troupe must never get the ports of an etcd that only restarts.
func testBesideEtcd(t *testing.T) {
	machines := newMachines(t, 1)
	m := machines[0]
	m.shell(t, installEtcd+"; "+installDeb+"; etcdctl put greeting hello; ! systemctl enable --now troupe")
	m.shell(t, "systemctl stop etcd")
	time.Sleep(7 * time.Second) // longer than RestartSec
	m.shell(t, "systemctl is-failed troupe; systemctl start etcd")
	wantGreeting(t, machines, "etcd", "hello")
	m.powerOff(t)
	m.boot(t)
	m.await(t, "systemctl is-failed troupe")
	wantGreeting(t, machines, "etcd", "hello")
	contains(t, m.shell(t, "! troupe --data-dir /var/lib/etcd/default 2>&1"), "purging the package etcd-server")
}
