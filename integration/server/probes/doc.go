// Package probes holds the tests of what orchestrators and monitoring ask: /livez, /readyz and /health on every port,
// against the real etcd (-tags slow,compat), with alarms and under load. It has no code outside its tests.
//
// # What is not compared
//
// The comparison with etcd masks, sorts or merges this:
//
//   - The order of a body's lines, because etcd takes its checks from a map.
//   - The checks peers, disk and space, which only troupe has.
package probes
