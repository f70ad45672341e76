//go:build kubernetes

package platforms

import (
	"os"
	"strings"
	"testing"

	"troupe/integration/harness"
)

// The cases share one cluster, and each leaves it as it was.
func testApplyRefusals(t *testing.T) {
	shared := newFleet(t, 4)
	members := shared.hosts[:3]
	shared.bootstrap(members)
	for _, c := range []struct {
		name string
		run  func(*fleet)
	}{
		{"BadInput", refuseBadInput}, {"Login", refuseWithoutLogin}, {"TwoAdministrators", refuseSecondAdministrator},
		{"HandEdit", refuseHandEdit}, {"OlderCopy", refuseOlderCopy}, {"OtherCluster", refuseOtherCluster},
		{"MissingData", refuseMissingData}, {"BadSuccessor", refuseBadSuccessor}, {"HostDown", revokeWhileOneIsDown},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := &fleet{t: t, admin: shared.admin, hosts: shared.hosts}
			c.run(f)
			f.finished(members)
			equal(t, f.shell(asRoot+getGreeting), "hello")
		})
	}
}

// inCopy returns the start of a script that edits and applies a copy of the directory.
const inCopy = "rm -rf copy; mkdir copy; cp -a troupe-cluster copy; cd copy\n"

func refuseBadInput(f *fleet) {
	f.refuses("head -c 1000000 /shared/dist/*.deb >cut.deb; "+apply+" --package cut.deb", "cut.deb")
	f.refuses("cp /opt/etcd-packages/etcd-client*.deb other.deb; "+apply+" --package other.deb", "other.deb")
	f.refuses("echo text >bad.db; "+apply+" --restore bad.db", "bad.db")
	f.refuses(inCopy+"echo 'a: [' >>troupe-cluster/settings.yaml; "+apply, "settings.yaml", "line ")
	f.refuses(inCopy+setForAll("snapshot-cuont", "5")+"; "+apply, "snapshot-cuont")
	f.refuses(inCopy+setForAll(metricsKey, metricsURL)+"; troupectl apply </dev/null", "--yes")
}

func refuseWithoutLogin(f *fleet) {
	m := f.hosts[0]
	m.shell(f.t, "mv /etc/sudoers.d/operator .")
	f.refuses(apply, m.ip, "sudo -n")
	m.shell(f.t, "mv operator /etc/sudoers.d")

	f.shell("ssh-keygen -R " + m.ip)
	f.refuses(apply, m.ip, "host key")
	f.shell("mv .ssh/known_hosts{.old,}")
}

// The first administrator has a terminal, and takes long to answer.
func refuseSecondAdministrator(f *fleet) {
	t := f.t
	w := f.startTraffic()
	f.shell(setForAll("log-level", "warn"))
	first := f.admin.command(harness.Context(t, limit), "script", "-qefc", "troupectl apply", "screen")
	keyboard, typed, err := os.Pipe()
	must(t, err)
	defer keyboard.Close()
	defer typed.Close()
	first.Stdin = keyboard
	must(t, first.Start())
	f.admin.await(t, `grep -F '[y/N]' screen`)

	f.refuses(inCopy+setForAll("log-level", "error")+"; "+apply, "locked by another apply", f.admin.name)
	f.refuses(apply, "another")
	_, err = typed.WriteString("y\n")
	must(t, err)
	if err := first.Wait(); err != nil {
		t.Fatalf("%v:\n%s", err, f.shell("cat screen"))
	}
	onAll(t, f.hosts[:3], "grep 'log-level.*warn' "+settings)
	w.finish()
}

func refuseHandEdit(f *fleet) {
	m := f.hosts[0]
	m.shell(f.t, setInYAML(settings, "snapshot-count", "12345"))
	f.refuses(apply, m.name, "snapshot-count")
	f.task("discard an edit", apply+" --overwrite")
	m.shell(f.t, "! grep snapshot-count "+settings+" && grep -r 'snapshot-count: 12345' /etc/troupe")
}

// Each change is followed by a run from the copy that was made just before it.
func refuseOlderCopy(f *fleet) {
	w := f.startTraffic()
	joiner := f.hosts[3]
	for _, change := range []string{
		setForAll("snapshot-count", "20000"), "troupectl cert renew", "troupectl cert client x; troupectl cert revoke x",
		certMember(joiner), certRevoke(joiner),
	} {
		f.shell("(" + inCopy + "); " + change + "; " + apply + thisPackage)
		f.refuses("cd copy; " + apply + thisPackage)
	}
	f.reinstall(joiner)
	w.finish()
}

func refuseOtherCluster(f *fleet) {
	t := f.t
	stranger := f.hosts[3]
	f.shell("troupectl init --dir other" + specs(stranger) + " >/dev/null; " + apply + " --dir other" + thisPackage +
		"; . other/admin.env; troupectl put greeting other")
	before := stranger.shell(t, fingerprint)
	f.shell(certMember(stranger))
	f.fails(apply+thisPackage, stranger.name)
	f.task("give up a member that never joined", certRevoke(stranger), apply)
	equal(t, stranger.shell(t, fingerprint), before)

	// A second init for the hosts of a cluster, which then runs or is stopped.
	const again = apply + " --dir again" + thisPackage
	f.shell("troupectl init --dir again" + specs(stranger) + "; " + asRoot + "troupectl snapshot save ours.db")
	f.refuses(again, stranger.name)
	stranger.shell(t, "systemctl stop troupe")
	f.refuses(again, stranger.name)
	f.refuses(again+" --overwrite", stranger.name)
	f.refuses(again+" --restore ours.db", stranger.name)
	stranger.shell(t, "systemctl start troupe")
	equal(t, f.shell(". other/admin.env; "+getGreeting), "other")
}

// The member's volume is not mounted.
func refuseMissingData(f *fleet) {
	m := f.hosts[2]
	m.shell(f.t, "systemctl stop troupe; mv "+dataDir+" /var/lib/unmounted")
	f.refuses(apply+thisPackage, m.name, "data")
	m.shell(f.t, "mv /var/lib/unmounted "+dataDir)
	f.task("start a stopped member", apply)
}

// A member that serves does not make way for one that cannot start.
func refuseBadSuccessor(f *fleet) {
	m := f.hosts[2]
	own := "troupe-cluster/settings-" + m.name + ".yaml"
	before := m.shell(f.t, mainPID)
	f.fails(certRevoke(m)+"; "+certMember(m)+"; echo 'snapshot-cuont: 5' >"+own+"; "+apply, "snapshot-cuont")
	equal(f.t, m.shell(f.t, mainPID), before)
	f.task("replace a member that serves", "rm "+own, apply)
}

func revokeWhileOneIsDown(f *fleet) {
	t := f.t
	down := f.hosts[0]
	up := f.hosts[1:3]
	f.shell(issueLeaked + "; " + asLeaked(up[0]))
	f.lose(down)
	f.awaitQuorum()
	w := f.startTraffic()
	pids := func() string { return strings.Join([]string{up[0].shell(t, mainPID), up[1].shell(t, mainPID)}, " ") }
	before := pids()

	// The setting needs restarts, which the quorum cannot afford now.
	f.fails("troupectl cert revoke leaked >/dev/null; "+setForAll(metricsKey, metricsURL)+"; "+apply, down.ip)
	for _, m := range up {
		f.admin.await(t, "! ("+asLeaked(m)+")")
	}
	equal(t, pids(), before)

	f.bringBack(down)
	down.await(t, "systemctl is-active ssh && systemctl is-active troupe")
	f.task("catch up a host that was down", apply)
	f.admin.await(t, "! ("+asLeaked(down)+")")
	onAll(t, f.hosts[:3], getMetrics)
	w.finish()
}
