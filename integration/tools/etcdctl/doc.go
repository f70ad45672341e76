// Package etcdctl holds the test that runs etcdctl's commands against troupe and against the official etcd beside it,
// and compares what they print, byte for byte, after naming what must differ (normalise_test.go does that). It has no
// code outside its tests, which need -tags slow,compat. The test of "check perf" takes a minute and needs -tags
// slow,compat,long.
//
// # What is not compared
//
// The comparison with etcd masks, sorts or merges this:
//
//   - IDs of clusters, members and leases, and the servers' addresses, which differ between any two servers. So do
//     the order of members and the widths of tables, which follow from them.
//   - Raft's terms and indexes, because each server also writes entries of its own.
//   - Durations, times of day, remaining seconds of leases, and the figures of "check perf", which follow the clock.
//   - The size of the database, which depends on its pages.
//   - Pointers, times and local addresses in the client library's own log.
package etcdctl
