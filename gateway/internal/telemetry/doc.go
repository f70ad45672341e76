// Package telemetry times the phases of each call, keeps the request metrics under etcd's names, logs slow requests
// and panics, and exports spans. Without tracing, a fast call causes no allocation here, apart from reading its
// metadata.
package telemetry
