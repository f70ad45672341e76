// Package autobootstrap holds the rules of --initial-cluster-state=auto. The rules decide when members without data may
// bootstrap or restore a cluster, and when a leader may admit such a member to a running cluster. They are pure
// functions of the peers' responses. The member actor sends the requests, and carries out the decisions.
//
// All rules follow from one principle: an automatic step needs a response from every member that the step affects. A
// response counts only if it comes from the member's own peer URL, and only for that member's own disk and its own
// continuous backup.
//
// In this package, a member's "list" is its --initial-cluster, and a member is "empty" if it has no data.
//
// # An ID belongs to one disk
//
// Raft is safe only if a member remembers its votes and its log. If a member's ID were computed from its flags, a
// member that had lost its disk would come back with the same ID, but without its votes. So an empty member picks a
// random ID, and takes part in a cluster only if that cluster's membership contains this very ID. A wiped member is
// thus always a new member, even if its predecessor never served.
//
// An initial member stores its ID on disk before it offers the ID for a new cluster. Otherwise the initial members
// could forget their IDs in a crash, and the cluster would never have a quorum.
//
// # Bootstrap
//
// Only the first member bootstraps the cluster: the listed voter whose name sorts first. It uses the IDs that all
// members have offered. The other members then find their own IDs in the first member's response, and join.
//
// One round of responses does not prove that all disks were empty at the same instant. For example, m2 responds that it
// is empty, and then receives the data from m3. m3 loses its disk, and then responds that it is empty too. So the first
// member asks twice, and both rounds must return the same IDs. A member that responds to the second round discards the
// responses to its own requests that are still in flight, because those may describe a cluster that is gone.
//
// # A restore is a bootstrap
//
// A disk that looks empty may be a volume that is not mounted yet. If m1 restored a cluster with itself as the only
// member, m2 and m3 could get their volumes back and resume the old cluster beside it. So a restored cluster has the
// same voters as a new, empty cluster would have. It then serves only with a majority of the list, which leaves the old
// cluster without a majority. The member with the newest backup restores the cluster, and sends the data to the other
// members as a raft snapshot.
//
// # Growth
//
// Suppose that m1, m2 and m3 list only each other, and that the cluster has grown by four more voters. If m1, m2 and m3
// are all wiped, they cannot tell that from their first start, so they bootstrap a new cluster. To the other four, the
// same event looks like an outage, so they continue as the old cluster. To prevent this, the members outside a list
// must never be a quorum by themselves. A leader refuses to admit a member if that would make them one.
//
// # Guarantees
//
//  1. The members of one list never serve as two clusters at once.
//  2. No member joins a cluster of which its list names no member. No member runs on another member's data.
//  3. --initial-restore=latest loses no write that a listed member has saved in its continuous backup.
//  4. Data that a restore has replaced does not serve again, once its member can read the continuous backup and finds
//     the restore there.
//
// The guarantees rest on these assumptions:
//
//   - All members run troupe 0.5 or later with --initial-cluster-state=auto, and the members that each list names are a
//     majority of the cluster.
//   - Every quorum includes more than half of the list. This does not hold after a restore by hand, or while two of
//     five members are being replaced. In those cases, only the check against the continuous backup keeps returning
//     volumes from serving.
//   - No volume is mounted over the directory of a member that is running with data. No volume is cloned before its
//     member has served for the first time.
//   - A restored cluster owns the continuous backup, and no trial restore has the same token, names and peer addresses.
//   - The continuous backup still contains its owner records, which name the clusters that may write to it, and the
//     restored cluster's chain of base backups and log segments.
package autobootstrap
