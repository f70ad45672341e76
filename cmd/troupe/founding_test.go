package main

import (
	"errors"
	"os"
	"strings"
	"testing"
)

func mustParseFile(t *testing.T, text string) *options {
	t.Helper()
	o, err := fromFile(t, text, nil, nil)
	if err != nil {
		t.Fatalf("%q: %v", text, err)
	}
	return o
}

func TestConfigFile_ALostDataDirFoundsNoCluster(t *testing.T) {
	for _, text := range []string{
		"", "# only a comment", "\ufeff\r\n", "unknown: 1",
		"name: default\ndata_dir: /srv/m1",
		"name: default\r\ndataDir: /srv/m1\r\n",
		"name: default\ndate-dir: /srv/m1",
		"name: default\ndata-dir:\netcd_data_directory: /srv/m1",
		"name: default\ndata: {dir: /srv/m1}",
		"name: default\npeer-transport-security:\n  data-dir: /srv/m1",
		"initial-cluster-state: auto\ndata_dir: /srv/m1",
	} {
		t.Chdir(t.TempDir())
		o := mustParseFile(t, text)
		if err := o.checkFounding(); !errors.Is(err, errWouldFound) {
			t.Fatalf("%q: %v", text, err)
		}
		var log strings.Builder
		status := run([]string{"--config-file", o.configFile}, nil, &log, &log)
		if status != exitFailure || !strings.Contains(log.String(), "./default.etcd; the file must have data-dir") {
			t.Errorf("%q: status %d after %s", text, status, &log)
		}
		const wal = "default.etcd/member/wal"
		if err := errors.Join(os.MkdirAll(wal, 0o700), os.WriteFile(wal+"/0.wal", nil, 0o600)); err != nil {
			t.Fatal(err)
		}
		if err := mustParseFile(t, text).checkFounding(); err != nil {
			t.Errorf("%q, for a member that already runs so: %v", text, err)
		}
	}
}

func TestConfigFile_NeedsNoDataDirOtherwise(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, text := range []string{
		"name: m1",
		"name: m1\ndata-dir:", // as in etcd's sample
		"name: m1\nlog-dir: /var/log",
		"data-dir: m1\ndata_dir: /srv/m1",
		"initial-cluster-state: existing\ndata_dir: /srv/m1",
	} {
		if err := mustParseFile(t, text).checkFounding(); err != nil {
			t.Errorf("%q: %v", text, err)
		}
	}
}

func TestFounding_IsRefusedIfItsSettingsShowASlip(t *testing.T) {
	t.Chdir(t.TempDir())
	const wal = "used/member/wal"
	if err := errors.Join(os.MkdirAll(wal, 0o700), os.WriteFile(wal+"/0.wal", nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	const named, noCertificate = "name: a\n", "asks for no certificate"
	for _, c := range []struct{ file, beside, want string }{
		{named, "--data-dir=used", "holds a member's data"},
		{named, "ETCD_DATA_DIR=used", "holds a member's data"},
		{named + "---\ndata-dir: used", "", "holds a member's data"},
		{named, "--initial-cluster-state=existing", "must have initial-cluster-state"},
		{named + "initial_cluster_state: existing", "", "must have initial-cluster-state"},
		{peerPort + "  allowed-cn: [m1]", "", noCertificate},
		{clientPort + "  client-crl-file: l", "", noCertificate},

		{named, "ETCD_DATA_DIR=empty", ""},
		{named + "data-dir: other", "ETCD_DATA_DIR=used", ""},
		{named + "initial-cluster-state: new", "ETCD_INITIAL_CLUSTER_STATE=existing", ""},
		{named + "initial_cluster_state: new", "", ""},
		{"data-dir: used\ninitial_cluster_state: existing\n" + peerPort + "  allowed-cn: [m1]", "", ""},
		{"initial-cluster-state: auto\ninitial-cluster: default=https://127.0.0.1:2380\n" +
			"initial-advertise-peer-urls: https://127.0.0.1:2380\n" + peerPort + "  allowed-cn: [m1]", "", ""},
		{"initial-cluster-state: existing\n" + peerPort + "  allowed-cn: [m1]", "", ""},
	} {
		args, environ := flagOrVariable(c.beside)
		o, err := fromFile(t, c.file, args, environ)
		if err != nil {
			t.Fatalf("%q with %s: %v", c.file, c.beside, err)
		}
		err = o.checkFounding()
		if c.want == "" && err != nil || c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%q with %s: got %v, want %q", c.file, c.beside, err, c.want)
		}
	}
}

func TestNextClusterState_FollowsTheFileWithoutARestart(t *testing.T) {
	o := mustParseFile(t, "initial-cluster-state: auto")
	for text, want := range map[string]string{
		"initial-cluster-state: new":      "new",
		"name: m1":                        "new",
		"Initial-Cluster-State: existing": "existing",
		"initial-cluster-state: [":        "auto",
	} {
		if err := os.WriteFile(o.configFile, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := o.nextClusterState(); got != want {
			t.Errorf("%s: got %s", text, got)
		}
	}
	for _, o.configFile = range []string{"", os.DevNull, o.configFile + ".gone"} {
		if got := o.nextClusterState(); got != "auto" {
			t.Errorf("%q: got %s, and not the state of the start", o.configFile, got)
		}
	}
}
