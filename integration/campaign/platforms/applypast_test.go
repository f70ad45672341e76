//go:build kubernetes

package platforms

import "testing"

// Each host has a past that would make a run end with a wrong "Done". apply must name the cause, and succeed once the
// operator has followed its advice.
func testApplyToHostsWithAPast(t *testing.T) {
	t.Run("Archive", func(t *testing.T) { upgradeFromArchive(newFleet(t, 2)) })
	t.Run("Others", func(t *testing.T) {
		f := newFleet(t, 3)
		bootstrapAfterEtcdWithOtherIDs(f)
		moveBackup(f)
	})
}

// installFromArchive installs the last release as docs/installing.md describes that for the tar archive.
const installFromArchive = `dpkg-deb --extract /shared/other/last.deb last
install last/usr/bin/troupe /usr/local/bin
sed s,/usr/bin/troupe,/usr/local/bin/troupe, $(find last -name troupe.service) >/etc/systemd/system/troupe.service
useradd --system --user-group troupe
install -D -g troupe -m 640 -t /etc/troupe ~operator/files/*
systemctl enable --now troupe`

// The archive's unit hides the package's, so installing the package leaves the old program in charge.
func upgradeFromArchive(f *fleet) {
	m := f.hosts[0]
	f.shell("troupectl init" + specs(m) + "; scp -r troupe-cluster/members/" + m.name + " " + m.ip + ":files")
	m.shell(f.t, installFromArchive)
	f.shell(asRoot + "troupectl user add root --no-password --dial-timeout 1m; troupectl auth enable")

	const unit = "/etc/systemd/system/troupe.service"
	f.fails(apply+thisPackage, "/usr/local/bin/troupe", unit)
	m.shell(f.t, "! dpkg-query --show troupe; rm "+unit+"; systemctl daemon-reload")
	f.task("move from the archive to the package", apply+thisPackage)
	f.finished(f.hosts[:1])
}

// The first host runs etcd, and on the last one another user has taken the ID that troupe gets on the others.
func bootstrapAfterEtcdWithOtherIDs(f *fleet) {
	t := f.t
	withEtcd, withOtherIDs := f.hosts[0], f.hosts[2]
	withEtcd.shell(t, "dpkg --install /opt/etcd-packages/etcd-server*.deb; systemctl start etcd")
	withOtherIDs.shell(t, "useradd --system prometheus; useradd --system grafana")
	f.shell(f.initWithBackup(f.hosts))
	f.refuses("troupectl apply --dry-run"+thisPackage, withEtcd.ip, ":2379")
	f.refuses(apply+thisPackage, withEtcd.ip, "systemctl disable --now etcd")
	withEtcd.shell(t, "systemctl disable --now etcd")

	f.fails(apply+thisPackage, "the same user ID")
	onAll(t, f.hosts, "! systemctl is-enabled troupe")
	equal(t, f.shell("ls -A '/srv/nfs/backup of "+f.admin.name+"'"), "")
	onAll(t, f.hosts, "usermod --uid 900 troupe; chown troupe /var/lib/troupe")
	f.task("found after etcd", apply+thisPackage)
	f.finished(f.hosts)
}

func moveBackup(f *fleet) {
	t := f.t
	const mountPoint = "/mnt/moved"
	share := "/srv/nfs/moved-" + f.admin.name
	everywhere := append([]*machine{f.admin}, f.hosts...)
	f.shell("mkdir " + share)
	onAll(t, everywhere, "mkdir "+mountPoint)
	f.refuses(setForAll("backup-url", mountPoint)+"; "+apply, "is not shared")
	contains(t, f.shell(asRoot+"echo $TROUPECTL_BACKUP_URL"), "backup of")

	onAll(t, everywhere, "mount --bind "+share+" "+mountPoint)
	w := f.startTraffic()
	f.task("move the backup", apply)
	w.finish()
	equal(t, f.shell(asRoot+"echo $TROUPECTL_BACKUP_URL"), mountPoint)
	onAll(t, f.hosts, "! systemctl show troupe -p RequiresMountsFor | grep 'backup of'")
	f.awaitBackup()
	f.finished(f.hosts)
}
