// Package quota tests what happens at the bound of the database: the quota, the alarms that it raises, what they stop
// and let through, and how space comes back. The package has no code outside its tests.
//
// # What is not compared
//
// The comparison with etcd masks, sorts or merges this:
//
//   - Revisions, because the two servers take a different number of puts before they are full.
package quota
