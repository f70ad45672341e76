// Package autobootstrap holds the rules of --initial-cluster-state=auto: when members without data may found or restore
// a cluster, and when a leader may admit one of them. The rules are pure functions of what the peers have answered. The
// member actor asks the questions and carries out the results.
//
// All of them follow from one: an automatic step needs the word of every member that it affects. A member's word is
// what it says at its own peer URL, about its own disk and its own archive.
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
// # A restore is a founding
//
// A disk that looks empty may be a volume that is not mounted yet. If m1 restored a cluster of one, m2 and m3 could get
// their volumes back and resume the old cluster beside it. So a restored cluster has the same voters as an empty one
// would: it serves only with a majority of the list, which the old cluster then lacks. The member with the newest
// archive founds it, and sends the data to the others as a raft snapshot.
//
// # Growth
//
// Members that all have the same list, and that are all wiped, cannot tell that from their first start, and found a
// cluster. The other members cannot tell it from an outage. So the others must never be a quorum by themselves, and a
// leader grants no change that would make them one.
//
// # Guarantees
//
//  1. The members of one list never serve as two clusters at once.
//  2. No member joins a cluster that its list does not name, or runs on another member's data.
//  3. --initial-restore=latest loses no write that a listed member has archived.
//  4. Data that a restore has replaced does not serve again, once its member can read that in its archive.
//
// They rest on these assumptions:
//
//   - All members run version 0.5 or later with auto, and their lists cover a majority.
//   - Every quorum includes more than half of the list. That is not so after a restore by hand, or while two of five
//     are being replaced. Only the archive then keeps returning volumes from serving.
//   - No volume is mounted over a member that runs with data, or cloned before its member has first served.
//   - A restored cluster owns the archive, and no drill has the same token, names and peer addresses.
//   - The archive still holds its owner records, and the chain of the restored cluster.
package autobootstrap
