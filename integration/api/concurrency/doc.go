// Package concurrency holds the tests of locks and elections: clientv3's own concurrency package (with software
// transactional memory) against troupe, and the Lock and Election services, alone and beside etcd's. It has no code
// outside its tests.
//
// # What is not compared
//
// The comparison with etcd masks, sorts or merges this:
//
//   - IDs of clusters and members, and raft's terms, which differ between any two servers. They must be set.
//   - The text of a cancellation or a timeout, which comes from whichever side notices first.
package concurrency
