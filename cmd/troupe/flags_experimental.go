package main

import (
	"flag"
	"strconv"
	"strings"
)

const experimental = "experimental-"

// experimentalFlags are the flags whose names began with "experimental-" in etcd 3.5 and 3.6.
var experimentalFlags = []string{
	"bootstrap-defrag-threshold-megabytes", "compact-hash-check-time", "compaction-batch-limit",
	"compaction-sleep-interval", "corrupt-check-time", "distributed-tracing-address", "distributed-tracing-instance-id",
	"distributed-tracing-sampling-rate", "distributed-tracing-service-name", "downgrade-check-time",
	"enable-distributed-tracing", "max-learners", "memory-mlock", "peer-skip-client-san-verification",
	"snapshot-catchup-entries", "warning-apply-duration", "warning-unary-request-duration",
	"watch-progress-notify-interval",
	"snapshot-catch-up-entries", // the spelling in the configuration files of those releases
}

// experimentalGates maps former "experimental-" flags to the feature gates that have replaced them.
var experimentalGates = map[string]string{
	"initial-corrupt-check":             gateInitialCorrupt,
	"compact-hash-check-enabled":        gateCompactHash,
	"enable-lease-checkpoint":           gateCheckpoint,
	"enable-lease-checkpoint-persist":   gateCheckpointPersist,
	"stop-grpc-service-on-defrag":       gateStopOnDefragment,
	"txn-mode-write-with-shared-buffer": "TxnModeWriteWithSharedBuffer",
	"set-member-localaddr":              gateLocalAddr,
}

// alias is the flag.Value of an old flag name. Setting it sets the flag or feature gate that has replaced the name.
type alias struct {
	takes    valueKind
	standard string // the default value, as text
	set      func(string) error
}

func (a alias) String() string        { return a.standard }
func (a alias) Set(text string) error { return a.set(text) }
func (a alias) kind() valueKind       { return a.takes }
func (a alias) IsBoolFlag() bool      { return a.takes == kindBool }

// acceptExperimental declares the old "experimental-" names in fs. If both an old name and its successor are given, the
// successor wins, whichever of the two is read first.
func acceptExperimental(fs *flag.FlagSet, o *options) {
	const warning = "--experimental-%s is an old name: it applies as --%s=%s, unless that is set too"
	for _, name := range experimentalFlags {
		successor := fs.Lookup(strings.Replace(name, "catch-up", "catchup", 1))
		fs.Var(alias{kindOf(successor), successor.DefValue, func(text string) error {
			o.warn(warning, name, successor.Name, text)
			if givenFlags(fs)[successor.Name] {
				return nil
			}
			return successor.Value.Set(text)
		}}, experimental+name, "")
	}
	o.gates.experimental = map[string]bool{}
	for name, gate := range experimentalGates {
		fs.Var(alias{kindBool, "", func(text string) (err error) {
			o.warn(warning, name, "feature-gates="+gate, text)
			o.gates.experimental[gate], err = strconv.ParseBool(text)
			return err
		}}, experimental+name, "")
	}
}
