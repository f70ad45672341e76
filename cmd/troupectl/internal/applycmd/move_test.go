package applycmd

import (
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/cmd/troupectl/internal/clusterdir"
	"troupe/cmd/troupectl/internal/planner"
)

func TestInstallation_NamesWhatHasChangedSinceInit(t *testing.T) {
	etcd := clusterdir.EtcdHost{Program: "/usr/bin/etcd", Digests: map[string]string{"/etc/etcd.env": "a"},
		Files: map[string]string{clusterdir.EtcdCA: "/etc/ca.pem"}}
	h := planner.Host{Etcd: true, Want: planner.Member{Files: map[string]planner.File{clusterdir.EtcdCA: {Digest: "b"}}}}
	for _, c := range []struct{ key, value, fault string }{
		{"version", "etcd Version: 3.4.30\n", ""},
		{"version", "etcd Version: 3.5.30\n", "init has read etcd 3.4"},
		{"version", "", "no longer installed"},
		{"state", "masked", "masked"},
		{"both", "yes", "Move the one aside"},
		{"apart", "/var/lib/troupe/data", "mount point"},
		{"distant", "yes", "no longer on one volume"},
		{"purged", "yes", "a purge of etcd-server"},
		{"free", " 132000\n", "free space"},
		{"settings:/etc/etcd.env", "other", "/etc/etcd.env"},
		{"settings:/etc/new.env", "new", "/etc/new.env"},
		{"file:/etc/ca.pem", "renewed", "/etc/ca.pem"},
	} {
		in := installation{"state": "loaded", "version": "etcd Version: 3.4.23\n", "size": "1000", "free": "133000",
			"settings:/etc/etcd.env": "a", "file:/etc/ca.pem": "b"}
		in[c.key] = c.value
		if got := in.fault(h, etcd, "3.4"); (got == "") != (c.fault == "") || !strings.Contains(got, c.fault) {
			t.Errorf("%+v: %q", c, got)
		}
	}
}

func TestCheckProcess_WarnsOfTheUnitsAddressFilter(t *testing.T) {
	for denied, warnings := range map[string]int{"": 0, "0.0.0.0/0 ::/0": 1} {
		var e runningEtcd
		err := e.checkProcess(map[string]string{"program": "/usr/bin/etcd", "unit": "IPAddressDeny=" + denied})
		if err != nil || len(e.warnings) != warnings {
			t.Errorf("%q: %q, %v", denied, e.warnings, err)
		}
	}
}

func TestCompareHashes_ComparesOnlyEqualRanges(t *testing.T) {
	first := memberHash{"m1", 1, 9, 5}
	for other, want := range map[memberHash][2]bool{
		{"m2", 1, 9, 5}: {true, false}, {"m2", 2, 9, 5}: {true, true},
		{"m2", 2, 9, 6}: {false, false}, {"m2", 2, 8, 5}: {false, false}, {endpoint: "m2"}: {false, false},
	} {
		if complete, difference := compareHashes([]memberHash{first, other}); [2]bool{complete, difference != ""} != want {
			t.Errorf("%+v: %v, %q", other, complete, difference)
		}
	}
}

func TestListedMembers_RefusesWhatApplyCannotManage(t *testing.T) {
	for urls, refusal := range map[string]string{
		"http://10.0.0.2:2380": "", "http://[fd00::2]:2380": "", "http://db2.example.com:7001": "",
		"http://localhost:2380": "exactly one", "http://10.0.0.2:2380 http://10.1.0.2:2380": "exactly one",
		"unix://socket:0": "exactly one", "http://10.0.0.1:3380": "several members", "https://10.0.0.2:2380": "use TLS",
	} {
		members, _, err := listedMembers([]*pb.Member{{ID: 2, Name: "m2", PeerURLs: strings.Fields(urls)},
			{ID: 1, Name: "m1", PeerURLs: []string{"http://10.0.0.1:2380"}}})
		if err == nil && (refusal != "" || members[1].PeerURL() != urls) ||
			err != nil && (refusal == "" || !strings.Contains(err.Error(), refusal)) {
			t.Errorf("%s: %v, %v", urls, members, err)
		}
	}
}

func TestCommonRelease_RefusesOldPatchesOnlyWithUsers(t *testing.T) {
	for _, c := range []struct {
		versions string
		users    bool
		release  string
	}{
		{"3.5.16 3.5.30", false, "3.5"}, {"3.5.30 3.5.16", true, ""}, {"3.4.23", true, "3.4"}, {"3.6.11", true, "3.6"},
		{"3.5.30 3.6.11", false, ""}, {"3.3.25", false, ""}, {"3.8.0", false, ""},
	} {
		var members []runningEtcd
		for version := range strings.FieldsSeq(c.versions) {
			members = append(members, runningEtcd{version: version})
		}
		if got, err := commonRelease(members, c.users); got != c.release || (err == nil) != (got != "") {
			t.Errorf("%+v: %q, %v", c, got, err)
		}
	}
}
