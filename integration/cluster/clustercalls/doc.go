// Package clustercalls tests, with real processes, that client calls work on every member of a cluster, also beside
// etcd members, and that the hash checks find a diverged database.
package clustercalls
