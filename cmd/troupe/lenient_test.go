package main

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"troupe/cmd/internal/fatal"
	"troupe/cmd/node"
)

// parseAny reads a command line if the input begins with a dash, an environment if with ETCD_, and otherwise a file.
func parseAny(t *testing.T, input string) (*options, error) {
	t.Helper()
	switch {
	case strings.HasPrefix(input, "-"):
		return parse(strings.Fields(input), nil)
	case strings.HasPrefix(input, "ETCD_"):
		return parse(nil, strings.Split(input, " "))
	}
	return fromFile(t, input, nil, nil)
}

// etcd starts with each of these.
func TestParse_WhatHasNoEffectIsWarnedOf(t *testing.T) {
	standard, _ := parse(nil, nil)
	for input, want := range map[string]string{
		"--max-txn-ops=0":                   "using 128",
		"--backend-bbolt-freelist-type=foo": "using map",
		"--auto-compaction-mode=":           "using periodic",
		"--metrics=all":                     "using basic",
		"--compaction-batch-limit=-1":       "using 1000",
		"--backend-batch-limit=-1":          "using 10000",
		"--raft-read-timeout=1s":            "using 5s",
		"--max-concurrent-streams=0":        "",
		"--listen-peer-urls=":               "",
		"--advertise-client-urls=":          "",
		"--heartbeat-interval=0x64":         "",

		"--listen-peer-urls=http://localhost:2380,http://localhost:2380": "",

		"ETCD_BACKUP_INTERVAL=12h":                  "ignoring ETCD_BACKUP_INTERVAL",
		"ETCD_BACKUP_DIR=/b ETCD_BACKUP_KEEP=7d":    "ignoring ETCD_BACKUP_DIR and ETCD_BACKUP_KEEP",
		"ETCD_AUDIT_LOG=/dev/null/audit":            "ignoring ETCD_AUDIT_LOG",
		"ETCD_LEARNER_ROLE=x ETCD_FAST_FAILOVER=no": "ignoring ETCD_FAST_FAILOVER",

		"discovery-fallback: proxy":             "discovery-fallback is ignored",
		"v2-deprecation: not-yet":               "v2-deprecation is ignored",
		"snapshot: 5":                           "snapshot is ignored",
		"allowed-cn: [a]":                       "restricts nothing",
		"discovery-token: t":                    "ignoring discovery-token",
		"discovery-srv-name: ''":                "",
		"{cors: '', host-whitelist: ''}":        "",
		"initial-cluster-state: ''":             "",
		"log-outputs: []":                       "",
		"{cert-file: absent, key-file: absent}": "ignoring cert-file and key-file",
		"peer-client-cert-auth: maybe":          "ignoring peer-client-cert-auth",
		"compact-hash-check-time: 3600":         `write "3600s"`,
		"grpc-keepalive-timeout: 20":            "using 20s",

		"peer-transport-security: {peer-client-cert-auth: true}": "did you mean client-cert-auth?",
		"client-transport-security: {ca-file: x}":                "did you mean trusted-ca-file?",
		"peer-transport-security: {peer-cert-allowed-cn: x}":     "did you mean allowed-cn?",
		"peer-transport-security: {log-level: debug}":            "belongs at the top level",
		"socket-options: {reuse-prt: true}":                      "did you mean reuse-port?",
	} {
		o, err := parseAny(t, input)
		if err != nil || !strings.Contains(fmt.Sprint(o.warnings), want) {
			t.Errorf("%s: error %v, warnings %q, want %q", input, err, o.warnings, want)
		} else if !reflect.DeepEqual(o.node, standard.node) {
			t.Errorf("%s: got %+v", input, o.node)
		}
	}
}

func TestParse_MeansWhatItMeansToEtcd(t *testing.T) {
	for input, holds := range map[string]func(*options) bool{
		"Data-dir: a":                func(o *options) bool { return o.node.DataDir == "a" },
		"{data-dir: a, Data-dir: b}": func(o *options) bool { return o.node.DataDir == "a" },
		"{data-dir: , Data-dir: a}":  func(o *options) bool { return o.node.DataDir == "a" },
		"{Socket-Options: {Reuse-Port: true}, socket-options: {reuse-address: true}}": func(o *options) bool {
			return o.node.ReusePort && o.node.ReuseAddress
		},
		"--name=a --initial-cluster=default=http://localhost:2380": func(o *options) bool {
			return o.node.InitialCluster == "a=http://localhost:2380"
		},
		"--feature-gates=LeaseCheckpoint=true --feature-gates=PriorityRequest=true": func(o *options) bool {
			return o.node.LeaseCheckpoint && o.node.PriorityRequest
		},
		"--peer-cert-allowed-cn=,": func(o *options) bool { return slices.Equal(o.node.PeerTLS.AllowedCNs, []string{""}) },
		"--log-outputs=file:///a":  func(o *options) bool { _, files := o.log.targets(); return files[0] == "/a" },
		"corrupt-check-time: 3600": func(o *options) bool { return o.node.CorruptCheckTime == time.Minute },
		`ETCD_DATA_DIR="a"`: func(o *options) bool {
			return o.node.DataDir == `"a"` && strings.Contains(o.warnings[0], "enclosed in quotes")
		},
		"ETCD_DATA_DIR=a\r": func(o *options) bool {
			return o.node.DataDir == "a\r" && strings.Contains(o.warnings[0], "carriage return")
		},
		"ETCD_LEARNER_ROLE=x ETCD_BACKUP_DIR=/b TROUPE_BACKUP_KEEP=3": func(o *options) bool {
			return o.node.Backup == node.BackupConfig{Dir: "/b", Interval: time.Hour, Keep: 3}
		},
	} {
		if o, err := parseAny(t, input); err != nil || !holds(o) {
			t.Errorf("%q: error %v, warnings %q, got %+v", input, err, o.warnings, o.node)
		}
	}
}

func TestParse_NegativeDurationsOfEtcdsFlagsAreReplaced(t *testing.T) {
	newFlagSet(defaultOptions()).VisitAll(func(f *flag.Flag) {
		_, added := addedFlags[f.Name]
		if kindOf(f) != kindDuration || added || f.Name == "compact-hash-check-time" {
			return
		}
		if o, err := parse([]string{"--" + f.Name + "=-1s"}, nil); err != nil || len(o.warnings) != 1 {
			t.Errorf("--%s: error %v, warnings %q", f.Name, err, o.warnings)
		}
	})
}

func TestParse_AFlagWinsOverAVariableThatEtcdDoesNotKnow(t *testing.T) {
	o, err := parse([]string{"--backup-dir=/a"}, []string{"ETCD_BACKUP_DIR=/b"})
	if err != nil || o.node.Backup.Dir != "/a" || !strings.Contains(fmt.Sprint(o.warnings), "ETCD_BACKUP_DIR") {
		t.Errorf("error %v, warnings %q, got %+v", err, o.warnings, o.node.Backup)
	}
}

func TestConfigFile_AKeyInAnotherCaseDoesNotHideAMembersData(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, dir := range []string{"default.etcd", "named"} {
		if err := os.MkdirAll(filepath.Join(dir, "member"), 0o700); err != nil {
			t.Fatal(err)
		}
		if o, err := fromFile(t, "Data-dir: named", nil, nil); err != nil || o.node.DataDir != dir {
			t.Errorf("error %v, data directory %q, want %q", err, o.node.DataDir, dir)
		}
	}
	if o, err := fromFile(t, "data-dir: empty", nil, nil); err != nil || o.node.DataDir != "empty" {
		t.Errorf("error %v, data directory %q", err, o.node.DataDir)
	}
}

// writtenAt creates an empty file that was last changed in the given year.
func writtenAt(t *testing.T, path string, year int) {
	t.Helper()
	when := time.Date(year, 1, 1, 0, 0, 0, 0, time.UTC)
	err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, nil, 0o600),
		os.Chtimes(path, when, when))
	if err != nil {
		t.Fatal(err)
	}
}

func TestConfigFile_OfTwoDataDirectoriesTheOneInUseIsKept(t *testing.T) {
	t.Chdir(t.TempDir())
	writtenAt(t, "named/member/snap/db", 2020)
	for year, want := range map[int]string{2021: "default.etcd", 2019: "named"} {
		writtenAt(t, "default.etcd/member/snap/db", year)
		o, err := fromFile(t, "Data-dir: named", nil, nil)
		if err != nil || o.dataDir() != want || !strings.Contains(fmt.Sprint(o.warnings), "data in "+want) {
			t.Errorf("error %v, warnings %q, data directory %q, want %q", err, o.warnings, o.dataDir(), want)
		}
	}
}

func TestConfigFile_AKeyInAnotherCaseDoesNotHideTheWAL(t *testing.T) {
	t.Chdir(t.TempDir())
	check := func(file, want string) {
		t.Helper()
		if o, err := fromFile(t, file, nil, nil); err != nil || o.node.WALDir != want {
			t.Errorf("%s: error %v, WAL directory %q, want %q", file, err, o.node.WALDir, want)
		}
	}
	check("WAL-dir: w", "w")
	writtenAt(t, "default.etcd/member/wal/0.wal", 2020)
	check("WAL-dir: w", "")
	check("wal-dir: w", "w")
	writtenAt(t, "w/0.wal", 2020)
	check("WAL-dir: w", "w")
	check("{WAL-dir: w, Data-dir: other}", "")
}

func TestParse_AVariableInAnotherCaseIsNeverFatal(t *testing.T) {
	if o, err := parse([]string{"--name=a"}, []string{"ETCD_name=b"}); err != nil || o.node.Name != "a" {
		t.Errorf("beside its flag: error %v, name %q", err, o.node.Name)
	}
	o, err := parse(nil, []string{"ETCD_auto_compaction_retention=x"})
	if err == nil || o.failureLevel(err) == zerolog.FatalLevel {
		t.Errorf("with a bad value: error %v, which must not be fatal", err)
	}
}

func TestConfigFile_TopLevelTLSKeysNeverWeakenAPort(t *testing.T) {
	const listen = "listen-peer-urls: https://localhost:2380\npeer-skip-client-san-verification: true\n"
	o, err := fromFile(t, listen+"peer-cert-file: c\npeer-key-file: k\n", nil, nil)
	if want := (node.TLSConfig{CertFile: "c", KeyFile: "k", SkipClientSANVerification: true}); err != nil ||
		!reflect.DeepEqual(o.node.PeerTLS, want) {
		t.Errorf("without a section: error %v, got %+v", err, o.node.PeerTLS)
	}
	const section = listen + "peer-transport-security: {cert-file: c, key-file: k}\n"
	o, err = fromFile(t, section+"peer-trusted-ca-file: absent\n", nil, nil)
	if want := (node.TLSConfig{CertFile: "c", KeyFile: "k", TrustedCAFile: "absent"}); err != nil ||
		!reflect.DeepEqual(o.node.PeerTLS, want) {
		t.Errorf("with a section: error %v, got %+v", err, o.node.PeerTLS)
	}
	if o.failureLevel(fatal.Mark(os.ErrNotExist)) == zerolog.FatalLevel {
		t.Error("a file that etcd would not read is fatal")
	}
	if _, err := fromFile(t, section+"peer-client-cert-auth: maybe\n", nil, nil); err == nil {
		t.Error("an unreadable check was dropped")
	}
}

func TestParse_OnlyWhatEtcdCallsFatalIsFatal(t *testing.T) {
	for args, want := range map[string]bool{
		"--listen-peer-urls=https://localhost:1":                     true,
		"--auto-compaction-retention=x":                              true,
		"--listen-peer-urls=https://localhost:1 --backup-interval=1": false,
		"--auto-compaction-retention=x --backup-keep=1":              false,
		"--debug-listen-urls=https://localhost:1":                    false,
		"--election-timeout=1":                                       false,
	} {
		o, err := parse(strings.Fields(args), nil)
		if err == nil || (o.failureLevel(err) == zerolog.FatalLevel) != want {
			t.Errorf("%s: error %v, want fatal: %t", args, err, want)
		}
	}
}

func TestHelp_ShowsBooleansInAFormThatWorks(t *testing.T) {
	var help bytes.Buffer
	printHelp(&help)
	if !strings.Contains(help.String(), "  --client-cert-auth=false\n") {
		t.Errorf("got %s", &help)
	}
}
