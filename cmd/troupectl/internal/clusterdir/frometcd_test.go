package clusterdir

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"troupe/cmd/troupectl/internal/planner"
)

// createFromEtcd returns a directory for m1 to m3, of which only m2 has a metrics port. The certificates come from the
// other directory, which stands for the operator's CA.
func createFromEtcd(t *testing.T) (d, own *Dir) {
	etcd := EtcdCluster{Release: "3.5", Admin: Admin{User: "admin", Password: "it's secret"}}
	var members []Member
	for i := range 3 {
		members = append(members, Member{Name: fmt.Sprint("m", i+1), Host: fmt.Sprint("10.0.0.", i+1), ClientPort: 2379,
			PeerPort: 2380, PlainClients: true, EtcdID: 1<<63 + uint64(i)})
	}
	own, err := Create(t.TempDir(), Cluster{Members: members}, Setup{}, time.Now(), 30)
	must(t, err)
	t.Cleanup(own.Close)
	for _, m := range members {
		e := EtcdMember{Member: m, Contents: map[string][]byte{}, Settings: Settings{
			"quota-backend-bytes": json.RawMessage("5000000000"),
			PeerSection: json.RawMessage(`{"cert-file":"/etc/troupe/etcd-peer.crt","key-file":"/etc/troupe/etcd-peer.key",` +
				`"trusted-ca-file":"/etc/troupe/etcd-peer-ca.crt"}`),
		}}
		e.Settings.set("listen-client-urls", "http://0.0.0.0:2379")
		e.Settings.set("advertise-client-urls", m.ClientURL())
		e.Settings.set("listen-peer-urls", m.PeerURL())
		if m.Name == "m2" {
			e.Settings.set("listen-metrics-urls", "http://10.0.0.2:2381")
		}
		for _, name := range []string{EtcdPeerCert, EtcdPeerKey, EtcdPeerCA} {
			e.Contents[name], err = os.ReadFile(filepath.Join(own.MemberFolder(m.Name), strings.TrimPrefix(name, "etcd-")))
			must(t, err)
		}
		etcd.Members = append(etcd.Members, e)
	}
	d, err = CreateFromEtcd(t.TempDir(), etcd, time.Now())
	must(t, err)
	d.Close()
	d, err = OpenWhole(d.Path, time.Now())
	must(t, err)
	t.Cleanup(d.Close)
	return d, own
}

func TestCreateFromEtcd_AddsNothingToEtcdsSettings(t *testing.T) {
	d, _ := createFromEtcd(t)
	w, err := d.Describe()
	must(t, err)
	if w.Directory.Unfounded || w.NeverRan() || w.Directory.Etcd != (planner.Origin{Release: "3.5", Members: 3}) {
		t.Errorf("the cluster does not count as one that has run: %+v", w.Directory)
	}
	for i, h := range w.Hosts {
		want := []string{"advertise-client-urls", "data-dir", "initial-advertise-peer-urls", "initial-cluster-token",
			"listen-client-urls", "listen-peer-urls", "name", PeerSection, "quota-backend-bytes"}
		if i == 1 {
			want = append(want, "listen-metrics-urls")
		}
		s := h.Want.Settings
		if len(s) != len(want) || slices.ContainsFunc(want, func(key string) bool { return s[key] == "" }) ||
			s.Text("listen-client-urls") != "http://0.0.0.0:2379" || s.Digest() != h.Want.EtcdSettings.Digest() ||
			h.Want.EtcdID != 1<<63+uint64(i) || len(h.Want.Mistakes) > 0 {
			t.Errorf("%s: %+v", h.Address, h.Want)
		}
	}
	must(t, os.WriteFile(d.Login(), []byte("\ufeffadmin\r\nit's secret\r\n"), 0o600))
	if admin, err := d.Admin(); admin.User != "admin" || admin.Password != "it's secret" || admin.Cert != nil {
		t.Errorf("%+v, %v", admin, err)
	}
}

func TestCreateFromEtcd_KeepsTheAddressOfASingleMemberFromLaterOnes(t *testing.T) {
	for urls, shared := range map[string]bool{
		"http://0.0.0.0:2381": true, "http://localhost:2381": true,
		"http://127.0.0.1:2381,http://10.0.0.1:2381": false, "http://[fd00::1]:2381": false,
	} {
		m := EtcdMember{Settings: Settings{}, Name: "m1", Host: "10.0.0.1", ClientPort: 2379,
			PeerPort: 2380, PlainClients: true, PlainPeers: true, EtcdID: 1}
		m.Settings.set("listen-metrics-urls", urls)
		d, err := CreateFromEtcd(t.TempDir(), EtcdCluster{Release: "3.6", Members: []EtcdMember{m}}, time.Now())
		must(t, err)
		t.Cleanup(d.Close)
		must(t, d.AddMember(Member{Name: "m2", Host: "10.0.0.2", ClientPort: 2379, PeerPort: 2380}, 30))
		for i, want := range []bool{true, shared} {
			if text := d.Render(d.Members[i], planner.BootstrapSettings{}); strings.Contains(string(text), urls) != want {
				t.Errorf("%s:\n%s", urls, text)
			}
		}
	}
}

func TestAddMember_InheritsOnlyWhatFitsItsAddress(t *testing.T) {
	d, _ := createFromEtcd(t)
	_, err := d.Revoke("m2")
	must(t, err)
	wantError(t, d.AddMember(Member{Name: "m2", Host: "10.0.0.4", ClientPort: 2379, PeerPort: 2380}, 30),
		"has the address 10.0.0.2")
	for host, missing := range map[string]string{"10.0.0.2": "", "10.0.0.4": "etcd-peer.crt etcd-peer.key"} {
		must(t, d.AddMember(Member{Name: "at-" + host, Host: host, ClientPort: 2379, PeerPort: 2380}, 30))
		m, _ := d.Member("at-" + host)
		if got := strings.Join(d.MissingEtcdFiles(m), " "); got != missing || m.ClientURL() != "http://"+host+":2379" {
			t.Errorf("%s lacks %q, and serves at %s", host, got, m.ClientURL())
		}
	}
	must(t, d.CheckFolders())
}

func TestCheckFolders_RefusesAWrongRenewalFromTheOperatorsCA(t *testing.T) {
	d, own := createFromEtcd(t)
	put := func(from *Dir, member, file string) {
		data, err := os.ReadFile(filepath.Join(from.MemberFolder(member), file))
		must(t, err)
		must(t, os.WriteFile(filepath.Join(d.MemberFolder("m1"), "etcd-"+file), data, 0o600))
	}
	put(own, "m2", "peer.crt")
	wantError(t, d.CheckFolders(), "it is not the key of etcd-peer.crt")
	put(own, "m2", "peer.key")
	wantError(t, d.CheckFolders(), "not 10.0.0.1")
	put(d, "m1", "peer.crt")
	put(d, "m1", "peer.key")
	wantError(t, d.CheckFolders(), "it is not from a CA")
}
