// Package pages serves a member's endpoints for operators: the health probes, /metrics, the pages under /debug and the
// Introspect gRPC service. It accesses the member only through Config, and leaves permission checks to Config.Guard.
//
// Each debug page has one view type, from which its text, HTML, JSON and gRPC forms are produced. For compatibility,
// JSON fields may be added but never renamed.
package pages
