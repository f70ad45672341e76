package main

import (
	"errors"
	"fmt"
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

func TestConfigFile_ALostDataDirBootstrapsNoCluster(t *testing.T) {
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
		if err := o.checkBootstrap(); !errors.Is(err, errWouldBootstrap) {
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
		if err := mustParseFile(t, text).checkBootstrap(); err != nil {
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
		if err := mustParseFile(t, text).checkBootstrap(); err != nil {
			t.Errorf("%q: %v", text, err)
		}
	}
}

func TestBootstrap_IsRefusedIfItsSettingsShowAnOperatorError(t *testing.T) {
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
		err = o.checkBootstrap()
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

func TestBootstrap_IsRefusedForASpoiltDataDirOrAnIdleProtection(t *testing.T) {
	t.Chdir(t.TempDir())
	const ca, auto = "--peer-trusted-ca-file=ca ", "--initial-cluster-state=auto "
	peers := func(listen, advertise string) string {
		return "--listen-peer-urls=" + listen + " --initial-advertise-peer-urls=" + advertise +
			" --initial-cluster=default=" + advertise
	}
	plain := peers("http://0.0.0.0:2380", "http://192.0.2.1:2380")
	secure := peers("https://0.0.0.0:2380", "https://192.0.2.1:2380")
	const files = "--peer-cert-file=c --peer-key-file=k "
	for _, c := range []struct{ flags, variables, want string }{
		{"--data-dir=", "", "the flag --data-dir is empty"},
		{"--config-file=", "", "the flag --config-file is empty"},
		{"", "ETCD_DATA_DIR=", "the variable ETCD_DATA_DIR is empty"},
		{"", "ETCD_DATADIR=/srv", "ETCD_DATADIR seems meant"},
		{"", `ETCD_DATA_DIR="/srv"`, "with a quote"},
		{"", "ETCD_DATA_DIR=/srv\r", "carriage return"},
		{"", "ETCD_DATA_DIR=/srv ", "a space"},
		{"", "ETCD_ROOT_PASSWORD=plum,ALLOW_NONE_AUTHENTICATION=no", "troupectl enable-auth"},
		{"", "ETCD_ROOT_PASSWORD_FILE=/run/secret", "troupectl enable-auth"},
		{ca + files + plain, "", "begin with http://"},
		{ca + "--peer-auto-tls " + secure, "", "--peer-auto-tls turns"},

		{"--config-file= --data-dir=d", "ETCD_DATA_DIR=,ETCD_DATADIR=/srv", ""},
		{"--data-dir=./'d'/", "", ""},
		{"", "ETCD_DATA_PORT=tcp://192.0.2.1:2379,TROUPE_DATA_PORT=tcp://192.0.2.1:2379", ""},
		{"--data-dir= --initial-cluster-state=existing", "ETCD_ROOT_PASSWORD=plum", ""},
		{"", "ETCD_ROOT_PASSWORD=plum,ALLOW_NONE_AUTHENTICATION=yes", ""},
		{"", "ETCD_ROOT_PASSWORD=plum,BITNAMI_APP_NAME=etcd", ""},
		{"", "ETCD_ROOT_PASSWORD=", ""},
		{ca + files, "", ""},
		{ca + files + secure, "", ""},
		{ca + files + "--peer-auto-tls " + secure, "", ""},
		{ca + files + peers("http://0.0.0.0:2380", "https://192.0.2.1:2380"), "", ""},
		{"--peer-auto-tls " + secure, "", ""},
		{auto + ca + files + plain, "", ""},
	} {
		check := func() error {
			o, err := parse(strings.Fields(c.flags), strings.Split(c.variables, ","))
			if err != nil {
				t.Fatalf("%+v: %v", c, err)
			}
			return o.checkBootstrap()
		}
		err := check()
		text := fmt.Sprint(err)
		if (err == nil) != (c.want == "") || !strings.Contains(text, c.want) || strings.Contains(text, "plum") {
			t.Errorf("%+v: %v", c, err)
		}
		if strings.Contains(c.variables, "_DIR=/") || strings.Contains(c.variables, `"`) {
			continue
		}
		const wal = "default.etcd/member/wal"
		err = errors.Join(os.MkdirAll(wal, 0o700), os.WriteFile(wal+"/0.wal", nil, 0o600), check())
		if err := errors.Join(err, os.RemoveAll("default.etcd")); err != nil {
			t.Errorf("%+v, for a member with data: %v", c, err)
		}
	}
}

func TestBootstrap_IsRefusedForAMalformedCredentialsFile(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("AWS_PROFILE", "")
	const keys, wal = "[default]\naws_access_key_id = ID\naws_secret_access_key = plum\n", "used/member/wal"
	err := errors.Join(os.WriteFile("good", []byte(keys+"[other]\nplum\n"), 0o600),
		os.WriteFile("bad", []byte(keys+"aws_access_key_id = plum\n"), 0o600),
		os.MkdirAll(wal, 0o700), os.WriteFile(wal+"/0.wal", nil, 0o600))
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		flags          string
		starts, checks bool
	}{
		{"--backup-credentials-file=good", true, true},
		{"--backup-credentials-file=not-yet-mounted", true, true},
		{"--backup-credentials-file=bad --backup-url=/directory", true, true},
		{"--backup-credentials-file=bad", false, false},
		{"--backup-credentials-file=bad --data-dir=used", true, false},
		{"--backup-credentials-file=bad --initial-cluster-state=existing", true, false},
	} {
		args := strings.Fields("--backup-url=s3://bucket?endpoint=http://127.0.0.1:1 " + c.flags)
		o, err := parse(args, nil)
		if err != nil {
			t.Fatalf("%s: %v", c.flags, err)
		}
		if err := o.checkBootstrap(); (err == nil) != c.starts {
			t.Errorf("%s: the start gives %v", c.flags, err)
		}
		var out strings.Builder
		passed := runCheck(args, nil, &out, &out) == exitOK
		if text := out.String(); passed != c.checks || passed == strings.Contains(text, "bad: line 4") ||
			strings.Contains(text, "plum") {
			t.Errorf("%s: the check says %s", c.flags, text)
		}
	}
}
