package main

import (
	"flag"
	"strconv"
	"strings"
)

const experimental = "experimental-"

// experimentalFlags have lost the prefix that they had in etcd 3.5 and 3.6.
var experimentalFlags = []string{
	"bootstrap-defrag-threshold-megabytes", "compact-hash-check-time", "compaction-batch-limit",
	"compaction-sleep-interval", "corrupt-check-time", "distributed-tracing-address", "distributed-tracing-instance-id",
	"distributed-tracing-sampling-rate", "distributed-tracing-service-name", "downgrade-check-time",
	"enable-distributed-tracing", "max-learners", "memory-mlock", "peer-skip-client-san-verification",
	"snapshot-catchup-entries", "warning-apply-duration", "warning-unary-request-duration",
	"watch-progress-notify-interval",
	"snapshot-catch-up-entries", // the spelling in their configuration files
}

// experimentalGates had that prefix too, and have become feature gates.
var experimentalGates = map[string]string{
	"initial-corrupt-check":             gateInitialCorrupt,
	"compact-hash-check-enabled":        gateCompactHash,
	"enable-lease-checkpoint":           gateCheckpoint,
	"enable-lease-checkpoint-persist":   gateCheckpointPersist,
	"stop-grpc-service-on-defrag":       gateStopOnDefragment,
	"txn-mode-write-with-shared-buffer": "TxnModeWriteWithSharedBuffer",
	"set-member-localaddr":              gateLocalAddr,
}

// alias is the value of an old flag, which sets its successor.
type alias struct {
	takes    valueKind
	standard string // the default
	set      func(string) error
}

func (a alias) String() string        { return a.standard }
func (a alias) Set(text string) error { return a.set(text) }
func (a alias) kind() valueKind       { return a.takes }
func (a alias) IsBoolFlag() bool      { return a.takes == kindBool }

// acceptExperimental declares the old names. A successor that is given too wins, whichever of the two is read first.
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
