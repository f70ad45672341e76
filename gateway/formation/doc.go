// Package formation holds the rules of --initial-cluster-state=auto: when members without data may found a cluster, and
// when a leader may admit one of them. The rules are pure functions of what the peers have answered. The member actor
// asks the questions and carries out the results.
//
// # An ID belongs to one disk
//
// Raft is safe only if a member remembers its votes and its log. So no ID is computed from the flags: a member without
// data draws a random one, and takes part in a cluster only if that cluster lists this very ID. A wiped member is thus
// always a new member, also if its predecessor never served. A founder keeps its ID on disk before it offers it,
// because a cluster whose founders forgot their IDs in a crash would never have a quorum.
//
// # Founding
//
// Only the first member of the list founds, with the IDs of all; the others find their IDs in its answer. One round of
// answers does not show that all disks were empty at one instant, because data can move from a member that is asked
// later to one that was asked earlier. Two rounds with the same IDs do. A member that answers the second round discards
// the answers that it is waiting for, which may describe a cluster that is gone.
//
// # Growth
//
// Members that all have the same list, and that are all wiped, cannot tell that from their first start, and found a
// cluster. The other members cannot tell it from an outage. So the others must never be a quorum by themselves, and a
// leader grants no change that would make them one.
package formation
