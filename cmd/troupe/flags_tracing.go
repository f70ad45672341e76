package main

import (
	"cmp"
	"flag"
	"net"
	"strconv"
	"strings"

	"troupe/cmd/node"
)

const samplingRateMax = 1_000_000

func tracingFlags(fs *flag.FlagSet, o *options) {
	w := &o.node.Waiting
	fs.BoolVar(&o.node.EnableTracing, "enable-distributed-tracing", o.node.EnableTracing,
		"Send a span for each sampled call to an OpenTelemetry collector.")
	fs.StringVar(&w.TracingAddress, "distributed-tracing-address", w.TracingAddress,
		"HOST:PORT at which the collector takes OTLP over gRPC. OTEL_EXPORTER_OTLP_CERTIFICATE turns TLS on.")
	fs.StringVar(&w.TracingServiceName, "distributed-tracing-service-name", w.TracingServiceName,
		"The spans' service.name. Use the same on all members.")
	fs.StringVar(&w.TracingInstanceID, "distributed-tracing-instance-id", w.TracingInstanceID,
		"The spans' service.instance.id. Use another on each member.")
	fs.IntVar(&w.TracingSamplingRate, "distributed-tracing-sampling-rate", w.TracingSamplingRate,
		"How many of a million calls without a trace are sampled.\nFor calls with a trace, the caller decides.")
}

// checkTracing only warns, because a member must not stay down for the sake of its traces.
func (o *options) checkTracing(fs *flag.FlagSet) {
	if !o.node.EnableTracing {
		flagsOf(tracingFlags).VisitAll(func(f *flag.Flag) {
			if value := fs.Lookup(f.Name).Value.String(); value != f.DefValue {
				o.warn("--%s=%s has no effect without --enable-distributed-tracing", f.Name, value)
			}
		})
		return
	}
	w := &o.node.Waiting
	standard := node.Default().Waiting
	w.TracingAddress = cmp.Or(w.TracingAddress, standard.TracingAddress)
	w.TracingServiceName = cmp.Or(w.TracingServiceName, standard.TracingServiceName)
	if rate := w.TracingSamplingRate; rate < 0 || rate > samplingRateMax {
		o.warn("--distributed-tracing-sampling-rate=%d is not between 0 and %d: using 0", rate, samplingRateMax)
		w.TracingSamplingRate = 0
	}
	if !isCollectorAddress(w.TracingAddress) {
		o.warn("--distributed-tracing-address is not HOST:PORT: tracing is off")
		o.node.EnableTracing = false
	}
}

// isCollectorAddress also accepts gRPC's own schemes, which work with etcd.
func isCollectorAddress(address string) bool {
	switch scheme, _, _ := strings.Cut(address, ":"); scheme {
	case "dns", "passthrough", "unix", "unix-abstract":
		return true
	}
	_, port, _ := net.SplitHostPort(address) // the port is empty after an error
	_, err := strconv.ParseUint(port, 10, 16)
	return err == nil
}
