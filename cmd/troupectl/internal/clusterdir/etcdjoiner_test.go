package clusterdir

import (
	"os"
	"strings"
	"testing"
	"time"
)

func TestDescribe_KeepsAJoiningMemberAsProtectedAsEtcdWas(t *testing.T) {
	const private, withList = "http://10.0.0.1:2379", PeerSection + ": {peer-crl-file: /etc/troupe/etcd-peer-crl}\n"
	const listens = "listen-peer-urls: http://10.0.0.2:2380\n"
	for name, c := range map[string]struct{ etcdListens, host, first, joiner, want string }{
		"an address":           {private, "10.0.0.2", "", "", ""},
		"a name":               {private, "node2.test", "", listens, "Set listen-client-urls"},
		"a name, corrected":    {private, "node2.test", "", listens + "listen-client-urls: http://10.0.0.2:2379", ""},
		"a wanted wildcard":    {private, "node2.test", "", listens + "listen-client-urls: http://0.0.0.0:2379", ""},
		"etcd had a wildcard":  {"http://0.0.0.0:2379", "node2.test", "", listens, ""},
		"only the peers' port": {"http://0.0.0.0:2379", "node2.test", "", "", "Set listen-peer-urls"},
		"a later list":         {private, "10.0.0.2", withList, "", "m1 has peer-crl-file, but m2 has none"},
		"a later list, copied": {private, "10.0.0.2", withList, withList, ""},
		"no list on purpose":   {private, "10.0.0.2", withList, PeerSection + ": {peer-crl-file: null}", ""},
	} {
		t.Run(name, func(t *testing.T) {
			m := EtcdMember{Settings: Settings{}, Name: "m1", Host: "10.0.0.1", ClientPort: 2379, PeerPort: 2380,
				PlainClients: true, PlainPeers: true, EtcdID: 1}
			m.Settings.set("listen-client-urls", c.etcdListens)
			m.Settings.set("listen-peer-urls", m.PeerURL())
			d, err := CreateFromEtcd(t.TempDir(), EtcdCluster{Release: "3.6", Members: []EtcdMember{m}}, time.Now())
			must(t, err)
			t.Cleanup(d.Close)
			for member, text := range map[string]string{"m1": c.first, "m2": c.joiner} {
				if text != "" {
					must(t, os.WriteFile(d.OwnSettingsFile(member), []byte(text), secretMode))
				}
			}
			must(t, d.AddMember(Member{Name: "m2", Host: c.host, ClientPort: 2379, PeerPort: 2380}, 30))
			hosts := described(t, d).Hosts
			got := strings.Join(hosts[1].Want.Mistakes, "\n")
			if (got == "") != (c.want == "") || !strings.Contains(got, c.want) || len(hosts[0].Want.Mistakes) > 0 {
				t.Errorf("got %q for m2 and %q for m1, want %q", got, hosts[0].Want.Mistakes, c.want)
			}
		})
	}
}
