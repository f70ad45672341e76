// Package concurrency implements the Lock and Election services on top of the KV, Lease and Watch services.
//
// Both services are queues. Each waiter has a key under a common prefix, and the waiter whose key was created first
// holds the lock or is the leader. A key is deleted when its lease ends. The key is the name, a slash, and the lease ID
// in lower-case hex. clientv3's concurrency package uses the same layout, so its clients can share a queue with the
// clients of these services.
//
// Package lockqueue decides the steps of Lock and Campaign, and this package executes them. A waiter watches only its
// own key and the key just ahead of it, so one release wakes one waiter.
package concurrency
