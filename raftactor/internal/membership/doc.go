// Package membership holds the pure functions of a cluster's membership: IDs, the first entries, the checks and effects
// of each change, and etcd's encodings. They must give the same result on every member, etcd included.
package membership
