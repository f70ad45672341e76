// Package telemetry times the phases of each call, keeps the request metrics under etcd's names and logs slow requests
// and panics. A fast call causes no allocation here, apart from reading its metadata.
package telemetry
