package applycmd

import (
	"encoding/base64"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"troupe/cmd/internal/backup/snapshotfile"
	"troupe/cmd/troupectl/internal/clusterdir"
	"troupe/cmd/troupectl/internal/planner"
	"troupe/cmd/troupectl/internal/sshhost"
	"troupe/proto"
)

func TestUnitFault_AcceptsOnlyThePackagesProgramWithItsSettings(t *testing.T) {
	const config = " --config-file /etc/troupe/troupe.yaml"
	for command, accepted := range map[string]bool{
		"/usr/bin/troupe" + config:                              true,
		"/usr/bin/numactl -N 0 /usr/bin/troupe" + config:        true,
		"/usr/bin/troupe -config-file=/etc/troupe/troupe.yaml ": true,
		"/usr/local/bin/troupe" + config:                        false,
		"/usr/bin/troupe" + config + ".old":                     false,
		"/usr/bin/troupe $DAEMON_ARGS":                          false,
	} {
		fault := unit{"ExecStart": "{ path=x ; argv[]=" + command + " ; ignore_errors=no }",
			"FragmentPath": "/lib/systemd/system/troupe.service", "DropInPaths": "/etc/from-etcd.conf"}.fault("h1")
		if (fault == "") != accepted || !accepted && !strings.Contains(fault, "(/etc/from-etcd.conf)") {
			t.Errorf("%s: %q", command, fault)
		}
	}
	if fault := (unit{"LoadState": "not-found"}).fault("h1"); fault != "" {
		t.Errorf("without the package: %s", fault)
	}
}

func TestParseMachine_FindsAProcessThatIsNotTheInstalledOne(t *testing.T) {
	for _, c := range []struct{ arguments, otherProgram, want string }{
		{"troupe --config-file /etc/troupe/troupe.yaml ", "", ""},
		{"troupe --config-file /etc/troupe/troupe.yaml ", "0.13.0", "0.13.0"},
		{"/usr/bin/troupe ", "", "0.14.0-1"},
	} {
		facts := map[string]string{"unit": "ActiveState=active", "package": "installed 0.14.0-1", "arguments": c.arguments}
		if c.otherProgram != "" {
			facts["replaced"] = c.otherProgram
		}
		if m, _, err := parseMachine(facts); m.Replaced != c.want || err != nil {
			t.Errorf("%+v: got %q, %v", c, m.Replaced, err)
		}
	}
}

func TestPortFault_CountsOnlyOtherProgramsOnTheMembersAddresses(t *testing.T) {
	settings := planner.Settings{"listen-client-urls": `"https://10.0.0.1:2379,https://localhost:2379"`,
		"debug-listen-urls": `["http://0.0.0.0:2381"]`}
	for _, c := range []struct {
		address, uid string
		runs, taken  bool
	}{
		{"0100000A:094B", "100", false, true},
		{"0100007F:094B", "100", false, true},
		{"00000000:094B", "100", false, true},
		{"00000000000000000000000000000000:094B", "100", false, true},
		{"0200000A:094D", "100", false, true},  // the member listens on all addresses there
		{"0200000A:094B", "100", false, false}, // another address
		{"0100000A:0016", "100", false, false}, // another port
		{"0100000A:094B", "999", false, false}, // troupe's
		{"0100000A:094B", "100", true, false},  // the running member's, whatever its user
	} {
		h := planner.Host{Want: planner.Member{Settings: settings}, Config: planner.Config{Settings: settings}}
		if c.runs {
			h.Unit = planner.Active
		}
		line := "  0: " + c.address + " 00000000:0000 0A 00000000:00000000 00:00000000 00000000 " + c.uid + " 0 1234\n"
		if fault := portFault("h1", unboundAddresses(h), foreignListeners(line, "999")); (fault != "") != c.taken {
			t.Errorf("%+v: %q", c, fault)
		}
	}
}

func TestUnusedDropIns_AreOnlyGeneratedOnesWhosePathNoSettingUses(t *testing.T) {
	generated := func(dir string) string { return strings.Join(clusterdir.BackupDropIn(dir), "\n") }
	got := unusedDropIns(map[string]string{
		"current": generated("/mnt/backup2"), "former": generated("/mnt/backup"), "percent": generated("/mnt/50% a"),
		"snapshots": generated("/mnt/s&s"), "edited": generated("/mnt/old") + "\nLimitNOFILE=1",
	}, planner.Settings{"backup-url": `"/mnt/backup2"`, "backup-dir": `"/mnt/s\u0026s/daily"`})
	if !slices.Equal(got, []string{"former", "percent"}) {
		t.Errorf("got %q", got)
	}
}

func TestParseTimeline_ReadsTheHeadOfAWAL(t *testing.T) {
	dir := t.TempDir()
	const url = "https://127.0.0.1:2380"
	restored, err := snapshotfile.Restore(t.Context(), snapshotWith(t), snapshotfile.RestoreOptions{
		Name: "m1", InitialCluster: "m1=" + url, PeerURLs: url, DataDir: dir}, nil)
	must(t, err)
	segments, err := filepath.Glob(dir + "/member/wal/*.wal")
	must(t, err)
	wal, err := os.ReadFile(segments[0])
	must(t, err)
	h := parseTimeline(base64.StdEncoding.EncodeToString(wal[:512]), "a1\n\nb2\n")
	if proto.MemberID(h.Member).String() != restored.MemberID || h.Cluster == 0 ||
		!slices.Equal(h.ForcedOut, []uint64{0xa1, 0xb2}) {
		t.Errorf("got %+v for %+v", h, restored)
	}
	if h := parseTimeline(base64.StdEncoding.EncodeToString(wal[8:512]), ""); h.Cluster != 0 {
		t.Errorf("a damaged head gives %+v", h)
	}
}

func TestDispensable_LetsARunGoOnWithoutABrokenHost(t *testing.T) {
	readOnly := &sshhost.ExitError{Status: 1}
	for _, c := range []struct {
		kind               planner.Kind
		successor, restore string
		err                error
		want               bool
	}{
		{planner.Deliver, "m2", "", readOnly, true},
		{planner.Stop, "", "", readOnly, true},
		{planner.Stop, "", "", sshhost.ErrTimeout, true},
		{planner.Stop, "m2", "", readOnly, false},
		{planner.Stop, "", "a.db", readOnly, false},
		{planner.Remove, "", "", errors.New("the cluster refuses"), false},
		{planner.Restart, "m2", "", readOnly, false},
	} {
		task := task{run: &run{}, Kind: c.kind}
		task.on.Want.Name = c.successor
		task.flags.Restore.File = c.restore
		if task.dispensable(c.err) != c.want {
			t.Errorf("%+v", c)
		}
	}
}

func TestInstallationFaults(t *testing.T) {
	for found, want := range map[string]string{
		"": "", "foreign-program\n": "dpkg -i", "foreign-program\nread-only-backup\n": `ReadWritePaths="-/mnt/b"`,
	} {
		err := installationFaults(planner.Host{Address: "h1"}, "/mnt/b", found)
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", found, err, want)
		}
	}
}
