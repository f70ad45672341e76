// Package membership has the pure functions for a cluster's membership. They compute member and cluster IDs and the
// bootstrap entries, validate and apply membership changes, and implement etcd's encodings. They must give the same
// result on every member, including members that run etcd.
package membership
