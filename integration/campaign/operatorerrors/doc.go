// Package operatorerrors makes the operator a source of faults. No slip may make members serve different data.
//
//	just campaign slips rounds=30
//	just campaign slips minutes=10 server=last-release
//	just campaign slips rounds=30 only=SWAPPED
//
// # Method
//
// A round has three real members with default settings, or with --initial-cluster-state=auto. Each runs in a network
// namespace of its own, because a member treats loopback peer URLs differently. The seed chooses how the cluster came
// to be: founded at once, restored, grown from one founded or restored member, or grown again after
// --force-new-cluster. It also chooses whether a supervisor restarts whatever exits.
//
// One or two episodes follow. Each draws up to three slips from table_linux_test.go, and stops the members that
// they touch. Each other member keeps running, stops, freezes or is cut off. After the slips all return in a drawn
// order, with or without pauses, writes and compactions in between.
//
// # Rules
//
// Clients put new keys and read all keys at every member, and only record. Recorder.CheckForks of package history
// judges the first two rules, and the round itself the others.
//
//  1. Members that answer linearizable reads for one cluster agree, in keys, values and revisions.
//  2. No acknowledged write disappears, unless the operator's command said so.
//  3. A member that exits has kept the keys that its database had at its start, and its last line names the remedy.
//     A removed member logs etcd's remedy earlier, and then stops as after a signal.
//  4. If the slips leave a majority untouched, none of it exits, and all of it serves. So does a cluster whose members
//     were all restored alike.
//
// # Recoveries
//
// Every fifth round has no slip, but a deliberate act that looks like one, from recoveries_linux_test.go. It must work:
//
//   - A member is restored alone and takes writes, and the lost machines boot again. Under another cluster ID it serves
//     on, also after a restart, and doctor reports both clusters. Under any, it serves once they are stopped.
//   - A restored member that the old ones have stopped serves when they are restored too.
//   - A cluster is founded again with a new token, host by host, and no member exits.
//   - A copy of a member that was once forced is forced on another host, beside its cluster.
//
// # What no program can tell from a deliberate act
//
// exceptions_linux_test.go has these cases, docs/known-limits.md admits them, and a run counts the reads that needed
// them. In the first four, the cluster may go back once. Later writes must stay.
//
//   - A majority has lost its data, and one of it was restored from a file. The keys of the oldest file must stay.
//   - A majority has lost its data, and one of it was put back in time, or still has a history that was given up. The
//     keys of the oldest copy must stay.
//   - A majority is wiped, and one of it starts while every member with data is down, frozen or cut off. Only then may
//     the cluster become empty.
//   - One member has lost its data, and makes a quorum with one that is behind while the third is away. Only the writes
//     since all members last agreed may be lost. The third may then exit, if the two others have served. A wiped
//     member counts only if it starts again before it has met a peer, because it then has a volume like any other.
//
// In the other two, one member may serve a history of its own. That ends a few seconds after the others can reach
// it, and serve under a cluster ID that it has or has had.
//
//   - A founder starts without its volume, on a copy from when it was alone, or after a restore to it alone, while no
//     leader of the cluster can reach it. Unless its data comes from a restore, this ends with its first exit. If the
//     others have another cluster ID, it does not end once the member has served from a restore, or has restarted.
//   - A member starts with --force-new-cluster while the two others do not both serve under their old IDs, as when all
//     reboot, or on a changed volume that has never been forced. Rule 4 then ends, because the flag removes the others.
//     Once one of them has exited for that reason, the forced member's history is the cluster's.
//
// # Restarts without a slip
//
//	just campaign sound-restarts count=200
//
// A member that compares its data with its peers' must not find a difference where there is none. TestSoundRestarts
// stops or kills members under load and compactions, and starts them while their peers are slow, frozen or damaged, or
// run the last release. No sound member may exit, and each must become ready once it has a quorum.
//
// # Limits
//
// Clusters have three members and small databases, and no TLS, users, leases, watches or continuous backup. A member
// that stays up without serving is not judged, unless rule 4 covers it. A seed fixes the plan, but not the timing.
package operatorerrors
