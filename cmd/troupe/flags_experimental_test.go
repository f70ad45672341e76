package main

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"
)

func TestExperimental_EverySourceMeansTheSuccessor(t *testing.T) {
	_, fs := newOptions(nil)
	check := func(name, value, successor string) {
		// LeaseCheckpointPersist needs a second gate.
		gates := "LeaseCheckpoint=" + fmt.Sprint(strings.HasSuffix(name, "persist"))
		if name == "enable-lease-checkpoint" {
			gates = "AllAlpha=false"
		}
		want, err := parseAny(t, "--feature-gates="+gates+" --"+successor+"="+value)
		if err != nil {
			t.Fatal(err)
		}
		name = experimental + name
		for _, input := range []string{
			"--" + name + "=" + value + " --feature-gates=" + gates,
			"ETCD_" + variable{key: name}.standardKey() + "=" + value + " ETCD_FEATURE_GATES=" + gates,
			name + ": " + value + "\nfeature-gates: " + gates,
		} {
			o, err := parseAny(t, input)
			if err != nil || !reflect.DeepEqual(o.node, want.node) ||
				!strings.Contains(fmt.Sprint(o.warnings), "applies as --"+successor) {
				t.Errorf("%s: error %v, warnings %q, got %+v", input, err, o.warnings, o.node)
			}
		}
	}
	values := map[valueKind]string{kindBool: "true", kindNumber: "7", kindDuration: "7s", kindString: "x"}
	for _, name := range experimentalFlags {
		successor := strings.Replace(name, "catch-up", "catchup", 1)
		check(name, values[kindOf(fs.Lookup(successor))], successor)
	}
	for name, gate := range experimentalGates {
		check(name, "true", "feature-gates="+gate)
		check(name, "false", "feature-gates="+gate)
	}
}

func TestExperimental_SuccessorsWinAndLeftoversStopNothing(t *testing.T) {
	const check, both = "--experimental-initial-corrupt-check", "ETCD_EXPERIMENTAL_CORRUPT_CHECK_TIME=1h " +
		"ETCD_EXPERIMENTAL_INITIAL_CORRUPT_CHECK=True "
	for _, input := range []string{
		check + " --experimental-corrupt-check-time 1h",
		check + " --experimental-corrupt-check-time=2h --experimental-corrupt-check-time=1h",
		check + " --experimental-corrupt-check-time=2h --corrupt-check-time=1h",
		check + " --corrupt-check-time=1h --experimental-corrupt-check-time=2h",
		"--feature-gates=InitialCorruptCheck=true --corrupt-check-time=1h " + check + "=false",
		both + "ETCD_EXPERIMENTAL_MEMORY_MLOCK=maybe ETCD_EXPERIMENTAL_ENABLE_LEASE_CHECKPOINT_PERSIST=true",
		both + "ETCD_PROXY=http://localhost:1 ETCD_ENABLE_V2=maybe",
		"{experimental-corrupt-check-time: 3600000000000, experimental-initial-corrupt-check: true, " +
			"experimental-compact-hash-check-time: 0, experimental-peer-magic: {a: 1}}",
	} {
		o, err := parseAny(t, input)
		if err != nil || o.node.CorruptCheckTime != time.Hour || !o.node.InitialCorruptCheck {
			t.Errorf("%s: error %v, got %+v", input, err, o.node)
		}
	}
}

func TestLegacy_HarmlessFlagsAreIgnored(t *testing.T) {
	dir := t.TempDir()
	args := strings.Fields("--enable-v2 --proxy off --proxy-failure-wait 5000 --v2-deprecation=not-yet " +
		"--discovery-fallback=proxy --discovery=x --wal-dir=" + dir)
	if _, err := parse(args, nil); !strings.Contains(fmt.Sprint(err), "has no data") {
		t.Errorf("a new member: %v", err)
	}
	if err := os.WriteFile(filepath.Join(dir, "0.wal"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if o, err := parse(args, nil); err != nil || len(o.warnings) != 6 {
		t.Errorf("a member with data: error %v, warnings %q", err, o.warnings)
	}
}

func TestLegacy_NoSourceLetsANewMemberBootstrapItsOwnCluster(t *testing.T) {
	for input, refused := range map[string]bool{
		"ETCD_DISCOVERY=x": true, "ETCD_PROXY=on": true, "discovery: x": true, "proxy: 'on'": true, "proxy: readonly": true,
		"proxy: off": false, "proxy: 'off'": false, "discovery:": false, "enable-v2: true": false,
		"ETCD_DISCOVERY=x ETCD_INITIAL_CLUSTER=default=http://localhost:2380": false,
	} {
		if _, err := parseAny(t, input); (err != nil) != refused || refused && !strings.Contains(err.Error(), "its own") {
			t.Errorf("%s: error %v", input, err)
		}
	}
}
