//go:build long

package packaging

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

const (
	unitPath   = "/usr/lib/systemd/system/troupe.service"
	configPath = "/etc/troupe/troupe.yaml"
)

// overlayScript mounts a copy-on-write view of / on $1/root, copies the package $2 into it and waits for end of input.
const overlayScript = `
mount -t tmpfs tmpfs "$1"
cd "$1"
mkdir upper work root
mount -t overlay overlay -o lowerdir=/,upperdir=upper,workdir=work root
for dir in dev run tmp; do mount -t tmpfs tmpfs root/$dir; done
cp -a /dev/null /dev/urandom root/dev
mount -t proc -o ro proc root/proc
cp "$2" root/tmp/troupe.deb
echo mounted
read -r _ || true
`

// newMachine returns the prefix for commands on a throwaway copy of this system, in a private mount namespace.
func newMachine(t *testing.T, deb string) command {
	dir := t.TempDir()
	holder := exec.Command("unshare", "--mount", "--propagation=private", "sh", "-ec", overlayScript, "sh", dir, deb)
	holder.Stderr = os.Stderr
	stdin, err := holder.StdinPipe()
	must(t, err)
	stdout, err := holder.StdoutPipe()
	must(t, err)
	must(t, holder.Start())
	t.Cleanup(func() {
		stdin.Close()
		must(t, holder.Wait())
	})
	_, err = bufio.NewReader(stdout).ReadString('\n')
	must(t, err)
	return command{"nsenter", "--mount", "--target", fmt.Sprint(holder.Process.Pid), "chroot", dir + "/root",
		"env", "PATH=/run/bin:/usr/sbin:/usr/bin:/sbin:/bin"}
}

func write(t *testing.T, machine command, path, text string) {
	t.Helper()
	machine.run(t, "sh", "-c", `printf '%s\n' "$1" >"$2"`, "sh", text, path)
}

// service returns the installed unit's command, with its user and directories.
func service(t *testing.T, machine command) command {
	unit := map[string]string{}
	for line := range strings.SplitSeq(machine.run(t, "cat", unitPath), "\n") {
		key, value, _ := strings.Cut(line, "=")
		unit[key] = value
	}
	machine.run(t, "install", "-d", "-o", unit["User"], "/var/log/"+unit["LogsDirectory"])
	return machine.with("setpriv", "--reuid", unit["User"], "--regid", unit["Group"], "--clear-groups", "--no-new-privs",
		"--bounding-set=-all", "env", "-C", unit["WorkingDirectory"]).with(strings.Fields(unit["ExecStart"])...)
}

func TestInstall_Deb(t *testing.T) {
	deb := artifact(t, "troupe_VERSION_ARCH.deb")
	skipWithout(t, "dpkg", "systemd-analyze", "unshare", "nsenter", "setpriv")
	if os.Geteuid() != 0 {
		t.Skip("needs root to mount an overlay and create a user in it")
	}
	clients, peers := threeURLs(t), threeURLs(t)
	tlsSections := regexp.MustCompile(`(?m)^(\w+-transport-security:|  ).*\n`)
	var machines, members []command
	var configs []string
	for i := range clients {
		m := newMachine(t, deb)
		contains(t, m.run(t, "dpkg", "--install", "/tmp/troupe.deb"), "systemctl enable")
		config := tlsSections.ReplaceAllString(uncomment(t, m.run(t, "cat", configPath), i, clients[i], peers), "")
		write(t, m, configPath, config)
		machines, members, configs = append(machines, m), append(members, service(t, m)), append(configs, config)
	}
	first, ctl := machines[0], machines[0].with("troupectl")
	checkVersions(t, first.with("troupe"), ctl)
	if out := first.run(t, "systemd-analyze", "verify", unitPath); strings.Contains(out, "troupe") {
		t.Errorf("systemd-analyze verify: %s", out)
	}
	contains(t, first.run(t, "stat", "-c", "%U:%G %a", "/var/lib/troupe"), "troupe:troupe 700")
	first.run(t, "bash", "-ec", ". /usr/share/bash-completion/completions/troupectl; complete -p troupectl")

	stop := serve(t, members...)
	put(t, ctl, clients[0])
	get(t, ctl, clients...)
	stop()

	for i, m := range machines {
		upgradeAndPurge(t, m, configs[i])
		m.run(t, "dpkg", "--install", "/tmp/troupe.deb")
		write(t, m, configPath, configs[i])
	}
	serve(t, members...)
	get(t, ctl, clients...)
}

func TestInstall_DebHasItsManualAndLeavesEtcdctlToDebian(t *testing.T) {
	deb, dir := artifact(t, "troupe_VERSION_ARCH.deb"), t.TempDir()
	skipWithout(t, "dpkg-deb")
	run(t, "dpkg-deb", "--extract", deb, dir)
	checkLinks(t, dir+"/usr/share/doc/troupe")
	if got := run(t, "dpkg-deb", "--field", deb, "Suggests", "Conflicts", "Breaks"); got != "Suggests: etcd-client" {
		t.Errorf("the package has %q", got)
	}
	if got := run(t, "ls", dir+"/usr/bin"); got != "troupe\ntroupectl" {
		t.Errorf("the package installs %q", got)
	}
}

func upgradeAndPurge(t *testing.T, m command, config string) {
	const link = "/etc/systemd/system/multi-user.target.wants/troupe.service"
	m.run(t, "test", "!", "-L", link)
	m.run(t, "systemctl", "--root=/", "enable", "troupe")

	// From here on the scripts see a running systemd, whose commands only print their arguments.
	m.run(t, "mkdir", "-p", "/run/systemd/system", "/run/bin")
	for _, path := range []string{"/run/bin/systemctl", "/run/bin/deb-systemd-invoke"} {
		write(t, m, path, "#!/bin/sh\necho \"called: $*\"")
		m.run(t, "chmod", "+x", path)
	}
	out := m.run(t, "dpkg", "--install", "/tmp/troupe.deb")
	contains(t, out, "called: daemon-reload")
	if regexp.MustCompile(`called: .*troupe`).MatchString(out) {
		t.Errorf("the upgrade stopped or started the service:\n%s", out)
	}
	contains(t, m.run(t, "dpkg", "--remove", "troupe"), "called: stop troupe.service")
	contains(t, m.run(t, "cat", configPath), config)
	m.run(t, "test", "-L", link)
	m.run(t, "dpkg", "--purge", "troupe")
	m.run(t, "test", "!", "-L", link)
	m.run(t, "test", "!", "-e", configPath)
}
