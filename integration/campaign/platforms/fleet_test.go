//go:build kubernetes

package platforms

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"troupe/integration/harness"
	"troupe/integration/internal/history"
)

const (
	apply       = "troupectl apply --yes"
	thisPackage = " --package /shared/dist/*.deb"
	lastPackage = " --package /shared/other/last.deb"
	nextPackage = " --package /shared/other/next.deb"
	asRoot      = ". troupe-cluster/admin.env; "
)

// startSSH admits the user operator, who has sudo. Its login prints text before the authentication, and also
// afterwards unless that would break scp.
const startSSH = `useradd --create-home --shell /bin/bash --password '*' --no-user-group operator
echo 'operator ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/operator
echo '[ "$BASH_EXECUTION_STRING" != bash ] || printf "Welcome, and no line break"' >~operator/.bashrc
for home in ~operator ~root; do install -D -m 644 /srv/nfs/$ADMIN.pub $home/.ssh/authorized_keys; done
echo 'Authorized use only' >/etc/issue.net
echo 'Banner /etc/issue.net' >/etc/ssh/sshd_config.d/banner.conf
ssh-keygen -q -t ed25519 -N '' -f /etc/ssh/ssh_host_ed25519_key
systemctl enable --now ssh`

// fingerprint prints what a run of apply could change on a host.
const fingerprint = mainPID + `; dpkg-query --show troupe || true
find /etc/troupe -type f -printf '%p %i %T@ %u:%g %m\n' | sort; ls -A /var/lib/troupe || true`

// fleet is an administrator's machine, and bare hosts that it reaches over ssh. A member has the name of its host.
type fleet struct {
	t     *testing.T
	admin *machine
	hosts []*machine
}

// newFleet logs in to its second host as root, and to the others with sudo.
func newFleet(t *testing.T, count int) *fleet {
	machines := newMachines(t, count+1)
	f := &fleet{t: t, admin: machines[0], hosts: machines[1:]}
	f.admin.shell(t, `ssh-keygen -q -t ed25519 -N '' -f .ssh/id_ed25519; cp .ssh/id_ed25519.pub /srv/nfs/$HOSTNAME.pub
touch .ssh/known_hosts; printf '%s\n' 'Host `+f.hosts[1].ip+`' 'User root' 'Host *' 'User operator' >.ssh/config`)
	for _, m := range f.hosts {
		f.admit(m)
	}
	return f
}

// admit starts sshd, and makes its key known.
func (f *fleet) admit(m *machine) {
	m.shell(f.t, "ADMIN="+f.admin.name+"\n"+startSSH)
	key := m.shell(f.t, "cat /etc/ssh/ssh_host_ed25519_key.pub")
	f.shell(fmt.Sprintf("ssh-keygen -R %s; echo %[1]s %s >>.ssh/known_hosts", m.ip, key))
}

// lose turns a host off and unplugs it, so that nothing even refuses a connection.
func (f *fleet) lose(m *machine) {
	m.powerOff(f.t)
	run(f.t, exec.Command("ip", "link", "set", m.name, "nomaster"))
}

// bringBack undoes lose.
func (f *fleet) bringBack(m *machine) {
	run(f.t, exec.Command("ip", "link", "set", m.name, "master", "lan"))
	m.boot(f.t)
}

// reinstall brings a host back with an empty disk.
func (f *fleet) reinstall(m *machine) {
	m.powerOff(f.t)
	must(f.t, os.RemoveAll(m.disk))
	must(f.t, os.Mkdir(m.disk, 0o755))
	m.boot(f.t)
	f.admit(m)
}

func (f *fleet) shell(script string) string {
	f.t.Helper()
	return f.admin.shell(f.t, script)
}

// try returns both outputs of the administrator's script, in which there must be no key.
func (f *fleet) try(script string) (string, error) {
	f.t.Helper()
	out, err := f.admin.command(harness.Context(f.t, 2*limit), "bash", "-euc", script).CombinedOutput()
	if strings.Contains(string(out), "PRIVATE KEY") || strings.Contains(string(out), "AGE-SECRET-KEY") {
		f.t.Errorf("%s has printed a key", script)
	}
	return string(out), err
}

// task runs the commands of one task, and logs them with their time.
func (f *fleet) task(name string, commands ...string) string {
	f.t.Helper()
	if len(commands) > 3 {
		f.t.Errorf("%s takes %d commands", name, len(commands))
	}
	began := time.Now()
	out, err := f.try(strings.Join(commands, "\n"))
	f.t.Logf("task %q took %.1f s:\n$ %s\n%s", name, time.Since(began).Seconds(), strings.Join(commands, "\n$ "), out)
	must(f.t, err)
	return out
}

// fails requires that a script fails, and prints each of the texts.
func (f *fleet) fails(script string, texts ...string) string {
	f.t.Helper()
	began := time.Now()
	out, err := f.try(script)
	f.t.Logf("after %.1f s, %v:\n$ %s\n%s", time.Since(began).Seconds(), err, script, out)
	if err == nil {
		f.t.Fatal("that should have failed")
	}
	for _, text := range texts {
		contains(f.t, out, text)
	}
	return out
}

// refuses is fails, for a script that must change no host.
func (f *fleet) refuses(script string, texts ...string) (out string) {
	f.t.Helper()
	f.unchangedBy(func() { out = f.fails(script, texts...) })
	return out
}

func (f *fleet) unchangedBy(act func()) {
	f.t.Helper()
	read := func() (all string) {
		for _, m := range f.hosts {
			if m.systemd != 0 {
				all += m.name + "\n" + m.shell(f.t, fingerprint) + "\n"
			}
		}
		return all
	}
	before := read()
	act()
	if after := read(); after != before {
		f.t.Fatalf("the hosts had\n%s\nand have\n%s", before, after)
	}
}

// finished requires that exactly these hosts are ready voters with the directory's files, and that apply has nothing
// left to do.
func (f *fleet) finished(members []*machine) {
	f.t.Helper()
	var want []string
	for _, m := range members {
		want = append(want, "started, "+m.name+", false")
		m.shell(f.t, "systemctl is-enabled troupe; systemctl is-active troupe; cmp /usr/bin/troupe /proc/$("+mainPID+")/exe")
		contains(f.t, string(m.read(f.t, settings)), "initial-cluster-state: existing")
		const digests = "; sha256sum *.crt *.key *.crl"
		equal(f.t, m.shell(f.t, "cd /etc/troupe"+digests), f.shell("cd troupe-cluster/members/"+m.name+digests))
		equal(f.t, m.shell(f.t, "stat -c '%U:%G %a' /etc/troupe/*.key | uniq"), "root:troupe 640")
	}
	slices.Sort(want)
	listed := f.shell(asRoot + "troupectl member list | cut -d ' ' -f 2,3,6 | sort")
	equal(f.t, listed, strings.Join(want, "\n"))
	contains(f.t, f.shell(asRoot+"troupectl auth status"), "Status: true")

	const directory = "find troupe-cluster -type f -exec sha256sum {} + | sort"
	before := f.shell(directory)
	f.unchangedBy(func() { f.task("nothing to do", apply) })
	equal(f.t, f.shell(directory), before)
}

// specs returns hosts as the arguments of init and cert.
func specs(hosts ...*machine) (text string) {
	for _, m := range hosts {
		text += " " + m.name + "=" + m.ip
	}
	return text
}

// setInYAML returns a command that gives a file this one line for a key.
func setInYAML(file, key, value string) string {
	return fmt.Sprintf("sed -i -e '$a %s: %s' -e '/^%[1]s:/d' %[3]s", key, value, file)
}

func setForAll(key, value string) string {
	return setInYAML("troupe-cluster/settings.yaml", key, value)
}

// traffic is an ordinary client that follows the list of members. It never repeats a write.
type traffic struct {
	t      *testing.T
	client *clientv3.Client
	prefix string
	calls  *history.Recorder
	writes atomic.Int64
	// failed counts the writes that have returned an error.
	failed atomic.Int64
	stop   func()
}

var trafficCount atomic.Int32

func (f *fleet) startTraffic() *traffic {
	files := []byte(f.shell("cat troupe-cluster/clients/root/client.{crt,key}"))
	pair, err := tls.X509KeyPair(files, files)
	must(f.t, err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(f.shell("cat troupe-cluster/clients/root/ca.crt")))
	return f.startTrafficWith(clientv3.Config{
		Endpoints: strings.Split(f.shell(asRoot+"echo $ETCDCTL_ENDPOINTS"), ","),
		TLS:       &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{pair}},
	}, 0)
}

// startTrafficWith fails the test if more writes fail than are allowed to.
func (f *fleet) startTrafficWith(config clientv3.Config, allowed int) *traffic {
	w := &traffic{t: f.t, prefix: fmt.Sprintf("load/%d/", trafficCount.Add(1))}
	w.calls = history.NewRecorder(history.Options{Prefix: w.prefix})
	config.AutoSyncInterval, config.Logger, config.DialOptions = time.Second, zap.NewNop(), w.calls.DialOptions("writer")
	var err error
	w.client, err = clientv3.New(config)
	must(f.t, err)
	f.t.Cleanup(func() { w.client.Close() })
	w.stop = keep(f.t, 10*time.Millisecond, func() {
		ctx, cancel := context.WithTimeout(f.t.Context(), time.Minute)
		defer cancel()
		_, err := w.client.Put(ctx, fmt.Sprintf("%s%06d", w.prefix, w.writes.Add(1)), "set")
		if err != nil && f.t.Context().Err() == nil {
			f.t.Logf("a write failed at %s: %v", time.Now().Format(time.StampMilli), err)
			if w.failed.Add(1) > int64(allowed) {
				f.t.Errorf("more than %d writes have failed", allowed)
			}
		}
	})
	return w
}

// finish stops the writes, and has the history checked.
func (w *traffic) finish() {
	w.t.Helper()
	w.stop()
	got, err := w.client.Get(harness.Context(w.t, limit), w.prefix, clientv3.WithPrefix())
	must(w.t, err)
	if got.Count == 0 || got.Count < w.writes.Load()-w.failed.Load() {
		w.t.Errorf("%d keys are left of %d writes", got.Count, w.writes.Load())
	}
	must(w.t, w.calls.Check().Err())
	w.t.Logf("%d writes, of which %d have failed, and %d keys", w.writes.Load(), w.failed.Load(), got.Count)
	w.client.Close()
}
