package main

import (
	"errors"
	"flag"
	"strconv"
)

const noTracingReason = "troupe exports no traces; the slow-request log and /metrics show where time is spent"

// tracingFlags declares etcd's tracing flags, so that a manifest that sets them without enabling tracing starts.
func tracingFlags(fs *flag.FlagSet, o *options) {
	const usage = "Accepted and ignored."
	w := &o.node.Waiting
	fs.Var(tracingSwitch{}, "enable-distributed-tracing", "Only false is accepted:\n"+noTracingReason+".")
	fs.StringVar(&w.TracingAddress, "distributed-tracing-address", w.TracingAddress, usage)
	fs.StringVar(&w.TracingServiceName, "distributed-tracing-service-name", w.TracingServiceName, usage)
	fs.StringVar(&w.TracingInstanceID, "distributed-tracing-instance-id", w.TracingInstanceID, usage)
	fs.IntVar(&w.TracingSamplingRate, "distributed-tracing-sampling-rate", w.TracingSamplingRate, usage)
}

// tracingSwitch is a boolean flag that refuses true.
type tracingSwitch struct{}

func (tracingSwitch) String() string   { return "false" }
func (tracingSwitch) IsBoolFlag() bool { return true }
func (tracingSwitch) kind() valueKind  { return kindBool }

func (tracingSwitch) Set(s string) error {
	on, err := strconv.ParseBool(s)
	if on {
		return errors.New("--enable-distributed-tracing is not provided: " + noTracingReason + "; leave it out")
	}
	return err
}

// warnOfTracing names the tracing flags that differ from their defaults.
func (o *options) warnOfTracing() {
	given, standard := flag.NewFlagSet("", flag.ContinueOnError), flag.NewFlagSet("", flag.ContinueOnError)
	tracingFlags(given, o)
	tracingFlags(standard, defaultOptions())
	given.VisitAll(func(f *flag.Flag) {
		if f.DefValue != standard.Lookup(f.Name).DefValue {
			o.warn("--%s=%s has no effect: tracing is not provided", f.Name, f.DefValue)
		}
	})
}
