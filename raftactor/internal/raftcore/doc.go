// Package raftcore is the raft actor without clock, disk and network: a Core takes each Message of a turn and returns
// the Effects, which package raftactor executes in order. It holds the rules for proposals, reads, replication,
// elections and membership changes; raftactor/DESIGN.md explains them.
package raftcore
