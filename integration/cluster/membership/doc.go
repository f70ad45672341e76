// Package membership tests, with real processes, how members join, leave, hand over leadership and recover from lost
// data or a lost quorum, and that every request for a change is answered. With -tags slow,compat, the answers are
// compared with etcd's. The flag -rounds sets how often the replacement test replaces a member.
//
// integration/api/differential compares the calls in any order, and integration/storage/files their files.
//
// # What is not compared
//
// The comparison with etcd masks, sorts or merges this:
//
//   - IDs and URLs, which differ between any two servers.
//   - The order of metrics, which has no meaning.
package membership
