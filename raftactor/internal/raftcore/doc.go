// Package raftcore is the logic of the raft actor, without clock, disk or network. In each turn of the actor, a Core
// takes the actor's Messages and returns Effects, which package raftactor executes in order. The package holds the
// rules for proposals, reads, replication, elections and membership changes. raftactor/DESIGN.md explains them.
package raftcore
