package main

import "flag"

const noTracingReason = "troupe exports no traces; the slow-request log and /metrics show where time is spent"

// tracingFlags declares etcd's tracing flags, so that a manifest that sets them starts.
func tracingFlags(fs *flag.FlagSet, o *options) {
	const usage = "Accepted and ignored."
	w := &o.node.Waiting
	fs.BoolVar(&o.tracing, "enable-distributed-tracing", o.tracing, "Accepted and ignored:\n"+noTracingReason+".")
	fs.StringVar(&w.TracingAddress, "distributed-tracing-address", w.TracingAddress, usage)
	fs.StringVar(&w.TracingServiceName, "distributed-tracing-service-name", w.TracingServiceName, usage)
	fs.StringVar(&w.TracingInstanceID, "distributed-tracing-instance-id", w.TracingInstanceID, usage)
	fs.IntVar(&w.TracingSamplingRate, "distributed-tracing-sampling-rate", w.TracingSamplingRate, usage)
}

// warnOfTracing names the tracing flags that differ from their defaults.
func (o *options) warnOfTracing(fs *flag.FlagSet) {
	flagsOf(tracingFlags).VisitAll(func(f *flag.Flag) {
		if value := fs.Lookup(f.Name).Value.String(); value != f.DefValue {
			o.warn("--%s=%s has no effect: tracing is not provided", f.Name, value)
		}
	})
}
