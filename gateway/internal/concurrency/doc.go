// Package concurrency implements the Lock and Election services on top of the KV, Lease and Watch services.
//
// Both are queues: each waiter has a key under a common prefix, and the key that was created first holds the lock or
// leads. The layout is that of clientv3's concurrency package (name, slash, lease in lower-case hex), so both kinds of
// client can share a queue. A key ends with its lease.
//
// Package lockqueue decides the steps of Lock and Campaign, and this one executes them. A waiter watches only the key
// just ahead and its own, so one release wakes one waiter.
package concurrency
