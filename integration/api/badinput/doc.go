// Package badinput holds the tests that send troupe what no honest client sends: unknown enum values, empty unions,
// oversize messages, broken metadata, half-open connections, random bytes. Each must get a clear error, etcd's own
// where etcd has one; nothing may be lost, the server must go on, and it must start again afterwards, which shows that
// nothing undecodable went into the log. The package has no code outside its tests.
//
// # What is not compared
//
// The comparison with etcd masks, sorts or merges this:
//
//   - The responses to requests that succeed, and the headers and events of watches, because the two servers hold
//     different data. Package differential compares those.
package badinput
