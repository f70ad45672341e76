// Package pages serves what operators read from a member: the health probes, /metrics, the pages under /debug and the
// Introspect gRPC service. It knows the member only through Config, and leaves permissions to Config.Guard.
//
// Each debug page has one view type, from which its text, HTML, JSON and gRPC forms are made. JSON fields may be added,
// never renamed.
package pages
