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
	c := &o.node
	fs.BoolVar(&o.node.EnableTracing, "enable-distributed-tracing", o.node.EnableTracing,
		"Send a span for each sampled call to an OpenTelemetry collector.")
	fs.StringVar(&c.TracingAddress, "distributed-tracing-address", c.TracingAddress,
		"HOST:PORT at which the collector takes OTLP over gRPC. OTEL_EXPORTER_OTLP_CERTIFICATE turns TLS on.")
	fs.StringVar(&c.TracingServiceName, "distributed-tracing-service-name", c.TracingServiceName,
		"The spans' service.name. Use the same on all members.")
	fs.StringVar(&c.TracingInstanceID, "distributed-tracing-instance-id", c.TracingInstanceID,
		"The spans' service.instance.id. Use another on each member.")
	fs.IntVar(&c.TracingSamplingRate, "distributed-tracing-sampling-rate", c.TracingSamplingRate,
		"How many of a million calls without a trace are sampled.\nFor calls with a trace, the caller decides.")
}

// checkTracing validates the tracing flags. It only warns of a bad value, because a mistake in tracing must not keep a
// member from starting.
func (o *options) checkTracing(fs *flag.FlagSet) {
	if !o.node.EnableTracing {
		flagsOf(tracingFlags).VisitAll(func(f *flag.Flag) {
			if value := fs.Lookup(f.Name).Value.String(); value != f.DefValue {
				o.warn("--%s=%s has no effect without --enable-distributed-tracing", f.Name, value)
			}
		})
		return
	}
	c := &o.node
	standard := node.Default()
	c.TracingAddress = cmp.Or(c.TracingAddress, standard.TracingAddress)
	c.TracingServiceName = cmp.Or(c.TracingServiceName, standard.TracingServiceName)
	if rate := c.TracingSamplingRate; rate < 0 || rate > samplingRateMax {
		o.warn("--distributed-tracing-sampling-rate=%d is not between 0 and %d: using 0", rate, samplingRateMax)
		c.TracingSamplingRate = 0
	}
	if !isCollectorAddress(c.TracingAddress) {
		o.warn("--distributed-tracing-address is not HOST:PORT: tracing is off")
		o.node.EnableTracing = false
	}
}

// isCollectorAddress reports whether address is HOST:PORT, or has one of gRPC's own schemes, which etcd accepts too.
func isCollectorAddress(address string) bool {
	switch scheme, _, _ := strings.Cut(address, ":"); scheme {
	case "dns", "passthrough", "unix", "unix-abstract":
		return true
	}
	_, port, _ := net.SplitHostPort(address) // the port is empty after an error
	_, err := strconv.ParseUint(port, 10, 16)
	return err == nil
}
