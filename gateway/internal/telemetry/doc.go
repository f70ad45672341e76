// Package telemetry times the phases of each call, maintains the request metrics under etcd's names, logs slow requests
// and panics, and exports tracing spans. With tracing off, this package allocates nothing for a fast call, except to
// read the call's gRPC metadata.
package telemetry
