// Package troupectl tests the troupectl program against troupe. With -tags slow,compat, it repeats tests against etcd
// and compares troupectl with etcdctl.
//
// # What is not compared
//
// Where each tool has a member of its own, the comparison with etcdctl masks this:
//
//   - IDs of clusters, members and leases, the keys of locks that are named after them, and URLs, which differ
//     between two members.
//   - Raft's terms and indexes, and the database's size, which depend on a member's own entries.
//   - Durations and remaining seconds, which follow the clock.
//   - The version that "downgrade cancel" prints, which falls some time after "downgrade enable".
package troupectl
