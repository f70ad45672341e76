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
		if err := o.checkLostDataDir(); !errors.Is(err, errWouldFound) {
			t.Fatalf("%q: %v", text, err)
		}
		var log strings.Builder
		status := run([]string{"--config-file", o.configFile}, nil, &log, &log)
		if status != exitFailure || !strings.Contains(log.String(), "./default.etcd; set data-dir") {
			t.Errorf("%q: status %d after %s", text, status, &log)
		}
		const wal = "default.etcd/member/wal"
		if err := errors.Join(os.MkdirAll(wal, 0o700), os.WriteFile(wal+"/0.wal", nil, 0o600)); err != nil {
			t.Fatal(err)
		}
		if err := mustParseFile(t, text).checkLostDataDir(); err != nil {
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
		if err := mustParseFile(t, text).checkLostDataDir(); err != nil {
			t.Errorf("%q: %v", text, err)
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
