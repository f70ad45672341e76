//go:build compat || long || kubernetes

package harness

// peersAllowed is true in the tiers that may run etcd and its tools.
const peersAllowed = true
