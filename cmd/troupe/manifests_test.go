package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Command lines and environments as they are found around etcd, for one member without TLS. All must be taken
// as they are.
func TestParse_WhatIsFoundInManifestsIsTaken(t *testing.T) {
	for name, c := range map[string]struct {
		args    string
		environ []string
	}{
		"container, as documented": {args: "--name s1 --data-dir /etcd-data --listen-client-urls http://0.0.0.0:2379 " +
			"--advertise-client-urls http://0.0.0.0:2379 --listen-peer-urls http://0.0.0.0:2380 " +
			"--initial-advertise-peer-urls http://0.0.0.0:2380 --initial-cluster s1=http://0.0.0.0:2380 " +
			"--initial-cluster-token tkn --initial-cluster-state new --log-level info --logger zap --log-outputs stderr"},
		"test container": {args: "-name etcd0 -listen-client-urls=http://0.0.0.0:2379 " +
			"-advertise-client-urls=http://0.0.0.0:2379"},
		"control plane": {args: "--advertise-client-urls=http://10.0.0.1:2379 --data-dir=/var/lib/etcd " +
			"--feature-gates=InitialCorruptCheck=true --initial-advertise-peer-urls=http://10.0.0.1:2380 " +
			"--initial-cluster=cp=http://10.0.0.1:2380 --listen-client-urls=http://127.0.0.1:2379,http://10.0.0.1:2379 " +
			"--listen-metrics-urls=http://127.0.0.1:2381 --listen-peer-urls=http://10.0.0.1:2380 --name=cp " +
			"--snapshot-count=10000 --watch-progress-notify-interval=5s --peer-client-cert-auth=false"},
		"compose file": {environ: []string{"ALLOW_NONE_AUTHENTICATION=yes", "ETCD_NAME=m", "ETCD_DATA_DIR=/data",
			"ETCD_LISTEN_CLIENT_URLS=http://0.0.0.0:2379", "ETCD_ADVERTISE_CLIENT_URLS=http://etcd:2379",
			"ETCD_LISTEN_PEER_URLS=http://0.0.0.0:2380", "ETCD_INITIAL_ADVERTISE_PEER_URLS=http://etcd:2380",
			"ETCD_INITIAL_CLUSTER=m=http://etcd:2380", "ETCD_INITIAL_CLUSTER_STATE=new", "ETCD_ENABLE_V2=true",
			"ETCD_CERT_FILE=", "ETCD_ROOT_PASSWORD="}},
		"flags and environment": {args: "-advertise-client-urls=http://etcd:2379 " +
			"-listen-client-urls http://0.0.0.0:2379 --data-dir /etcd",
			environ: []string{"ETCD_AUTO_COMPACTION_MODE=revision", "ETCD_AUTO_COMPACTION_RETENTION=1000",
				"ETCD_QUOTA_BACKEND_BYTES=4294967296", "ETCD_SNAPSHOT_COUNT=50000"}},
	} {
		t.Run(name, func(t *testing.T) {
			if _, err := parse(strings.Fields(c.args), c.environ); err != nil {
				t.Error(err)
			}
		})
	}
}

// integration/server/flags starts etcd and troupe with the same samples.
func TestParse_SampleConfigurationsAreTaken(t *testing.T) {
	paths, err := filepath.Glob("../../integration/server/flags/testdata/*")
	if err != nil || len(paths) == 0 {
		t.Fatalf("no samples: %v", err)
	}
	for _, path := range paths {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		args, environ := []string{"--config-file", path}, []string(nil)
		if filepath.Ext(path) == ".env" {
			args, environ = nil, strings.Split(string(text), "\n")
		}
		if o, err := parse(args, environ); err != nil || len(o.set) < 5 {
			t.Errorf("%s: %d settings, error %v", filepath.Base(path), len(o.set), err)
		}
	}
}
