//go:build kubernetes

package platforms

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

const (
	metricsKey = "listen-metrics-urls"
	metricsURL = "http://0.0.0.0:2381"
	getMetrics = "curl -fsS -o /dev/null 127.0.0.1:2381/metrics"
	dataDir    = "/var/lib/troupe/data"
	getVersion = "dpkg-query --show --showformat '${Version}' troupe"
)

// The parts run one after the other, so that the times which they log mean something.
func TestApply(t *testing.T) {
	takeTurn(t)
	t.Run("Changes", testApplyChanges)
	t.Run("Members", testApplyMembers)
	t.Run("Loss", testApplyAfterLoss)
	t.Run("Recover", testApplyRecover)
	t.Run("Small", testApplyToSmallClusters)
	t.Run("Takeover", testApplyTakeover)
	t.Run("Past", testApplyToHostsWithAPast)
	t.Run("Refusals", testApplyRefusals)
	t.Run("Killed", testApplyKilled)
}

// bootstrap starts a cluster with a backup, and with the key greeting.
func (f *fleet) bootstrap(members []*machine) {
	f.t.Helper()
	f.task("found", f.initWithBackup(members), apply+thisPackage)
	f.shell(asRoot + "troupectl put greeting hello")
}

// initWithBackup makes a shared directory, and returns the command that uses it.
func (f *fleet) initWithBackup(members []*machine) string {
	dir := "'/srv/nfs/backup of " + f.admin.name + "'"
	f.shell("mkdir " + dir)
	return "troupectl init" + specs(members...) + " --backup-url " + dir + " >/dev/null"
}

func certMember(hosts ...*machine) string {
	return "troupectl cert member" + specs(hosts...) + " >/dev/null"
}

func certRevoke(hosts ...*machine) string {
	command := "troupectl cert revoke"
	for _, m := range hosts {
		command += " " + m.name
	}
	return command + " >/dev/null"
}

func (f *fleet) revision() int64 {
	revision, err := strconv.ParseInt(f.shell(asRoot+"troupectl get greeting -w json | jq .header.revision"), 10, 64)
	must(f.t, err)
	return revision
}

// awaitBackup returns when the backup has all writes so far.
func (f *fleet) awaitBackup() {
	key := fmt.Sprint("backed-up-", f.revision())
	f.admin.await(f.t, asRoot+"troupectl put "+key+" yes; troupectl backup log "+key+" | grep PUT")
}

func testApplyChanges(t *testing.T) {
	f := newFleet(t, 3)
	f.bootstrap(f.hosts)
	f.finished(f.hosts)
	w := f.startTraffic()
	f.changeSettings(f.hosts)
	f.changeVersions(f.hosts)
	f.changeCertificates(f.hosts)
	w.finish()
}

func testApplyMembers(t *testing.T) {
	f := newFleet(t, 5)
	h := f.hosts
	f.bootstrap(h[:3])
	w := f.startTraffic()
	f.task("grow", certMember(h[3:]...), apply+thisPackage)
	f.finished(h)
	w.finish()

	f.restoreOverServing(h)

	w = f.startTraffic()
	f.task("shrink", certRevoke(h[:2]...), apply)
	f.finished(h[2:])
	onAll(t, h[:2], "! systemctl is-enabled troupe && ! pgrep -x troupe && find /var/lib/troupe -name db | grep .")
	f.task("replace a running host with one that has old data", certRevoke(h[2]), certMember(h[0]), apply+thisPackage)
	members := []*machine{h[0], h[3], h[4]}
	f.finished(members)
	h[0].shell(t, "test $(find /var/lib/troupe -name db | wc -l) -ge 2")
	w.finish()

	f.reinstall(h[3])
	f.awaitQuorum()
	w = f.startTraffic()
	f.task("replace a disk", certRevoke(h[3]), certMember(h[3]), apply+thisPackage)
	f.finished(members)
	w.finish()

	f.lose(h[4])
	f.reinstall(h[1])
	f.awaitQuorum()
	w = f.startTraffic()
	f.task("replace a lost host", certRevoke(h[4]), certMember(h[1]), apply+thisPackage)
	f.finished([]*machine{h[0], h[1], h[3]})
	w.finish()
	equal(t, f.shell(asRoot+getGreeting), "hello")
	for _, m := range h[:4] {
		m.shell(t, "! journalctl | grep 'PRIVATE KEY'")
	}
}

// awaitQuorum outlasts the election after a power cut, in which writes fail whatever apply does.
func (f *fleet) awaitQuorum() { f.admin.await(f.t, asRoot+"troupectl put quorum yes") }

func (f *fleet) changeSettings(members []*machine) {
	t := f.t
	f.shell(setForAll(metricsKey, metricsURL))
	f.unchangedBy(func() { contains(t, f.task("plan", "troupectl apply --dry-run"), members[0].name) })
	f.task("change a setting", setForAll(metricsKey, metricsURL), apply)
	onAll(t, members, getMetrics)

	pid := members[0].shell(t, mainPID)
	f.task("change a quota", setForAll("quota-prefix-bytes", "/small/=1000"), apply)
	equal(t, members[0].shell(t, mainPID), pid)
	f.admin.await(t, asRoot+"! troupectl put /small/key $(printf %02000d 0)")

	// troupe check accepts both: a port in use, and a file outside the service's sandbox.
	for _, bad := range [][2]string{{metricsKey, "http://0.0.0.0:2380"}, {"audit-log", "/usr/audit.log"}} {
		f.shell("cp troupe-cluster/settings.yaml good.yaml")
		f.fails(setForAll(bad[0], bad[1])+"\n"+apply, strings.TrimPrefix(bad[1], "http://0.0.0.0"))
		for _, m := range members {
			m.shell(t, "systemctl is-active troupe; "+getMetrics+"; ! grep -F "+bad[1]+" "+settings)
		}
		f.task("take back a bad setting", "cp good.yaml troupe-cluster/settings.yaml", apply)
	}
	f.finished(members)
}

func (f *fleet) changeVersions(members []*machine) {
	this := members[0].shell(f.t, getVersion)
	for _, step := range [][3]string{{"upgrade", nextPackage, this + ".1"}, {"go back", thisPackage, this}} {
		var pids []string
		for _, m := range members {
			pids = append(pids, m.shell(f.t, mainPID))
		}
		f.task(step[0], apply+step[1])
		for i, m := range members {
			equal(f.t, m.shell(f.t, "test $("+mainPID+") != "+pids[i]+"; "+getVersion), step[2])
		}
	}
	f.unchangedBy(func() { f.task("the same package again", apply+thisPackage) })
}

// asLeaked returns a command that asks a member with the certificate of the client leaked.
func asLeaked(m *machine) string {
	return "cd leaked; curl -fsS --cacert ca.crt --cert client.crt --key client.key https://" + m.ip + ":2379/version"
}

const issueLeaked = "troupectl cert client leaked; cp -r troupe-cluster/clients/leaked ."

func (f *fleet) changeCertificates(members []*machine) {
	pid := members[0].shell(f.t, mainPID)
	f.task("renew", "troupectl cert renew --days 700 >/dev/null", apply)
	for _, m := range members {
		f.admin.await(f.t, "openssl s_client -connect "+m.ip+":2379 </dev/null | openssl x509 -checkend $((600*86400))")
	}
	f.shell(issueLeaked + "; " + asLeaked(members[0]))
	f.task("revoke a client", "troupectl cert revoke leaked >/dev/null", apply)
	for _, m := range members {
		f.admin.await(f.t, "! ("+asLeaked(m)+")")
	}
	equal(f.t, members[0].shell(f.t, mainPID), pid)
	f.finished(members)
}

// restoreOverServing restores twice. The second time, the cluster is a whole bump ahead of the file.
func (f *fleet) restoreOverServing(members []*machine) {
	t := f.t
	f.awaitBackup()
	f.shell(asRoot + "troupectl backup restore --snapshot-file first.db; troupectl put greeting discarded")
	f.unchangedBy(func() { f.task("rehearse a restore", "troupectl apply --restore first.db --print") })
	for _, flags := range []string{"", " --again"} {
		before := f.revision()
		f.task("restore a cluster that serves", apply+" --restore first.db"+flags)
		equal(t, f.shell(asRoot+getGreeting), "hello")
		if after := f.revision(); after <= before {
			t.Errorf("the revision went from %d to %d", before, after)
		}
		f.shell(asRoot + "troupectl put greeting later")
		f.unchangedBy(func() {
			out, _ := f.try(apply + " --restore first.db") // it may refuse, or find nothing to do
			contains(t, out, "--again")
		})
		equal(t, f.shell(asRoot+getGreeting), "later")
	}
	f.shell(asRoot + "troupectl put greeting hello")
	onAll(t, members, "test $(find /var/lib/troupe -name db | wc -l) = 3")
	f.finished(members)
}

// The cluster grows, and loses all hosts. One comes back empty, and two others have new addresses.
func testApplyAfterLoss(t *testing.T) {
	f := newFleet(t, 6)
	h := f.hosts
	f.bootstrap(h[:3])
	w := f.startTraffic()
	f.task("grow", certMember(h[3]), apply+thisPackage)
	w.finish()
	f.awaitBackup()
	before := f.revision()
	for _, m := range h[:3] {
		f.lose(m)
	}
	f.reinstall(h[3])

	f.refuses(apply + thisPackage + " --timeout 20s") // it must not found an empty cluster
	f.shell(certRevoke(h[:3]...) + "; " + certMember(h[4:]...))
	f.task("restore after a total loss", ". troupe-cluster/admin.env", "troupectl backup restore --snapshot-file all.db",
		apply+" --restore all.db"+thisPackage)
	f.finished(h[3:])
	equal(t, f.shell(asRoot+"troupectl get --prefix --count-only -w json "+w.prefix+" | jq .count"),
		fmt.Sprint(w.writes.Load()))
	if after := f.revision(); after <= before {
		t.Errorf("the revision went from %d to %d", before, after)
	}
	f.awaitBackup() // the new cluster inherits it after two minutes
}

// With one or two voters, a restart is an outage, and the order of a removal decides whether a quorum is left.
func testApplyToSmallClusters(t *testing.T) {
	f := newFleet(t, 2)
	h := f.hosts
	f.bootstrap(h[:1])
	f.task("change a setting of one member", setForAll(metricsKey, metricsURL), apply)
	h[0].shell(t, getMetrics)
	f.task("move to another host", certMember(h[1]), certRevoke(h[0]), apply+thisPackage)
	f.finished(h[1:])
	f.task("grow to two", certMember(h[0]), apply+thisPackage)
	f.task("upgrade two", apply+nextPackage)
	f.finished(h)
	f.task("shrink to one", certRevoke(h[1]), apply)
	f.finished(h[:1])
	equal(t, f.shell(asRoot+getGreeting), "hello")
}

var printedStep = regexp.MustCompile(`(?m)^Step \d+\. (?:On ([\w, ]+): )?.*\n((?:    .*\n)+)`)

// followByHand runs the steps that a command prints, over ssh where they name hosts.
func (f *fleet) followByHand(command string) {
	for _, step := range printedStep.FindAllStringSubmatch(f.shell(command)+"\n", -1) {
		if step[1] == "" {
			f.shell(step[2])
		}
		f.admin.write(f.t, "/root/step", []byte(step[2]))
		for _, m := range f.hosts {
			if strings.Contains(step[1]+",", m.name+",") {
				f.shell("ssh " + m.ip + " bash -e <step")
			}
		}
	}
}

// startMirror copies the traffic to a member on the administrator's machine. It is the last release's, and nothing
// restarts it.
const startMirror = `systemd-run --unit copy ~/last/usr/bin/troupe --data-dir ~/copy.etcd
troupectl put started yes --dial-timeout 1m
systemd-run --unit mirror --same-dir bash -c '` + asRoot + `exec last/usr/bin/troupectl make-mirror --prefix load/ \
  127.0.0.1:2379'`

// copiesHold requires that the mirror and the backup have all of the traffic, and that both releases restore it.
func (f *fleet) copiesHold(w *traffic) {
	t := f.t
	get := "troupectl get --prefix " + w.prefix
	f.shell(asRoot + get + " >written")
	f.admin.await(t, get+" | cmp - written")
	f.shell("systemctl is-active mirror")

	f.awaitBackup()
	f.shell(asRoot + "troupectl backup verify")
	equal(t, f.shell(asRoot+"troupectl backup log "+w.prefix+" | grep -c PUT"), fmt.Sprint(w.writes.Load()))
	for _, ctl := range []string{"last/usr/bin/troupectl", "troupectl"} {
		f.shell(asRoot + "rm -rf all.db trial; " + ctl + " backup restore --snapshot-file all.db")
		f.shell("systemd-run --unit trial --collect --same-dir /shared/bin/troupe dev --members 1 --base-port 3379 " +
			"--data-dir trial --restore all.db --no-auth")
		f.admin.await(t, get+" --endpoints 127.0.0.1:3379 | cmp - written")
		f.shell("systemctl stop trial")
	}
}

// The last release founds the cluster by its printed steps, with a backup and a mirror. Then all hosts get one edit,
// and one host another.
func testApplyTakeover(t *testing.T) {
	f := newFleet(t, 3)
	h := f.hosts
	onAll(t, h, "dpkg --install /shared/other/last.deb")
	f.shell("dpkg-deb --extract /shared/other/last.deb last")
	f.followByHand("last/usr/bin/" + strings.TrimSuffix(f.initWithBackup(h), ">/dev/null"))
	onAll(t, h, setInYAML(settings, metricsKey, metricsURL)+"; systemctl restart troupe")
	h[2].shell(t, setInYAML(settings, "log-level", "warn")+"; systemctl restart troupe")
	last := h[0].shell(t, getVersion)
	f.awaitBackup()
	f.shell(startMirror)
	w := f.startTraffic()
	f.admin.await(t, "troupectl get --prefix --limit 1 "+w.prefix+" | grep set")

	own := "settings-" + h[2].name + ".yaml"
	f.refuses(apply+thisPackage, metricsKey, "settings.yaml", "log-level", own)
	f.task("adopt the edits and upgrade", setForAll(metricsKey, metricsURL), "echo log-level: warn >troupe-cluster/"+own,
		apply+thisPackage)
	check := func(version string) {
		onAll(t, h, getMetrics+"; /proc/$("+mainPID+")/exe --version | grep -F 'Version: "+version+"'")
		onAll(t, h[:2], "! grep log-level "+settings)
		h[2].shell(t, "grep 'log-level.*warn' "+settings)
		f.finished(h)
	}
	check(version)
	f.task("go back to the last release", apply+lastPackage)
	check(strings.TrimSuffix(last, "-1"))
	w.finish()
	f.copiesHold(w)
	equal(t, f.shell(asRoot+getGreeting), "hello")
}
