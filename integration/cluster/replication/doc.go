// Package replication tests three members against public bug reports about replication: watches across a snapshot,
// partitions, stalled disks, an interrupted install, and bad input on the peer port.
//
// The package has no code outside its tests.
package replication
