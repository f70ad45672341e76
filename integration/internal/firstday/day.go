package firstday

import (
	"crypto/tls"
	"fmt"
	"net/netip"
	"strings"
	"testing"
)

// namedHost is the host of m2.
const namedHost = "two.troupe.test"

// Run founds a cluster on three machines. Under load it renews all certificates, revokes a client, and adds the fourth
// machine. The administrator's machine also needs etcdctl and curl.
func Run(t *testing.T, admin Machine, machines [4]Machine) {
	s := newSite(t, admin, machines)
	initialMembers := memberNames[:3]
	s.follow(fmt.Sprintf("troupectl init m1=%s m2=%s m3=%s,%s", s.hosts["m1"], namedHost, s.hosts["m3"], machines[2].IP))
	s.await("troupectl endpoint health")
	s.contains(s.asRoot("troupectl auth status"), "Status: true")
	s.contains(s.asRoot("etcdctl get greeting"), "hello")
	s.follow("troupectl cert client app")
	s.follow("troupectl cert client leaked")
	s.contains(s.asRoot("! "+asClient("app")+" troupectl get greeting 2>&1"), "permission denied")
	s.asRoot(asClient("leaked") + " troupectl put /leaked/key value")
	for _, name := range initialMembers {
		s.checkPorts(name)
	}

	started := s.startTimes(initialMembers)
	leaked := []*tls.Config{s.clientTLS("leaked")}
	l := s.startLoad(initialMembers)
	s.renew(initialMembers)
	l.current.Store(s.clientTLS("app"))
	l.awaitProgress()

	leaked = append(leaked, s.clientTLS("leaked"))
	s.follow("troupectl cert revoke leaked")
	l.awaitProgress()

	s.follow("troupectl cert member m4=" + s.hosts["m4"])
	s.await("troupectl member list | grep 'started, m4, .*, false'; troupectl endpoint health")
	l.awaitProgress()
	l.finish()

	s.checkPorts("m4")
	for _, name := range memberNames {
		for _, config := range leaked {
			s.refuses(name, clientPort, config, "crl")
		}
	}
	if now := s.startTimes(initialMembers); now != started {
		t.Errorf("a member has restarted:\n%s\n%s", started, now)
	}
	const doctor = "troupectl doctor --max-fsync 1h --max-peer-latency 1h --max-wait 1h --max-pause 1h"
	s.await(doctor + " >report || { cat report; exit 1; }; ! grep 'peer port' report")
}

// newSite gives m2 a name, and m3 a second address. m3 advertises that one, and calls its peers from the first.
func newSite(t *testing.T, admin Machine, machines [4]Machine) *site {
	s := &site{t: t, admin: admin, machines: map[string]Machine{}, hosts: map[string]string{}}
	for i, m := range machines {
		s.machines[memberNames[i]] = m
		s.hosts[memberNames[i]] = m.IP
	}
	s.hosts["m2"] = namedHost
	for _, m := range append(machines[:], admin) {
		s.run(m, fmt.Sprintf("echo %s %s >>/etc/hosts", machines[1].IP, namedHost))
	}
	second := netip.MustParseAddr(machines[2].IP).As4()
	second[3] += 128
	s.hosts["m3"] = netip.AddrFrom4(second).String()
	s.run(machines[2], "ip address add "+s.hosts["m3"]+"/24 dev eth0")
	return s
}

func asClient(name string) string {
	return fmt.Sprintf("ETCDCTL_CERT=%s.crt ETCDCTL_KEY=%[1]s.key", "troupe-cluster/clients/"+name+"/client")
}

// curl returns a command that reads a page of a member as root.
func (s *site) curl(name, path string) string {
	return fmt.Sprintf("curl -fsS --cacert $ETCDCTL_CACERT --cert $ETCDCTL_CERT --key $ETCDCTL_KEY https://%s:%d%s",
		s.hosts[name], clientPort, path)
}

// checkPorts checks who can use a member, and who can read its keys.
func (s *site) checkPorts(name string) {
	s.contains(s.asRoot(s.curl(name, "/health")), `"health":"true"`)
	s.refuses(name, peerPort, s.clientTLS("root"), "trusted-ca")
	s.refuses(name, clientPort, s.loadTLS("members/"+name+"/server"), "key-usage")
	s.contains(s.run(s.machines[name], "stat -c '%n %U:%G %a' /etc/troupe/*.key; test ! -e troupe-files-"+name),
		"/etc/troupe/peer.key root:troupe 640\n/etc/troupe/server.key root:troupe 640\n")
}

// refuses requires that a port refuses a certificate, and that the member counts that under a rule.
func (s *site) refuses(name string, port int, config *tls.Config, rule string) {
	s.t.Helper()
	if s.connect(name, port, config) == nil {
		s.t.Fatalf("port %d of %s accepts %s", port, name, config.Certificates[0].Leaf.Subject)
	}
	s.await(s.curl(name, "/metrics") + ` | grep 'rejected_connections_total.*rule="` + rule + `"'`)
}

func (s *site) startTimes(names []string) string {
	var times []string
	for _, name := range names {
		times = append(times, s.asRoot(s.curl(name, "/metrics")+" | grep ^process_start_time_seconds"))
	}
	return strings.Join(times, "")
}

// renew requires that both ports of each member then present the renewed certificates.
func (s *site) renew(names []string) {
	before := s.clientTLS("root").Certificates[0].Leaf.NotAfter
	s.follow("troupectl cert renew --days 700")
	for _, name := range names {
		for _, port := range []int{clientPort, peerPort} {
			var gainedDays float64
			config := s.clientTLS("root")
			config.VerifyConnection = func(state tls.ConnectionState) error {
				gainedDays = state.PeerCertificates[0].NotAfter.Sub(before).Hours() / 24
				return nil
			}
			if err := s.connect(name, port, config); gainedDays < 300 {
				s.t.Fatalf("port %d of %s has no renewed certificate: %v", port, name, err)
			}
		}
	}
}
