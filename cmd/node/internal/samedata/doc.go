// Package samedata implements the actor `compare`, which keeps members with different data from forming one cluster.
//
// Raft assumes that members with the same log have the same data. A single operator error can break that. For example,
// each host may restore a different snapshot. Or two members may lose their volumes and bootstrap the cluster again
// before the third returns. The members are then on different timelines, which means that their data does not descend
// from the same state. Raft does not notice, because the IDs are derived from the flags and every timeline begins with
// the same terms.
//
// # The rules
//
// Members on the same timeline never have different data at the same index or revision. proof.go contains the checks
// that can prove such a difference. Only such a proof counts: a peer that does not respond, has a corrupt database, or
// runs etcd or an older troupe is not taken to differ. To admit a peer means to let raft exchange messages with it.
//
//   - A member that starts with data, or bootstraps, compares its data with each peer before it admits that peer. A
//     peer that receives the request compares too, which also covers a peer that was only cut off and has not
//     restarted. Until the member has caught up, it also compares with peers that are not in its member list.
//   - A peer that sends raft messages, but does not respond to the comparison, is admitted after an election timeout
//     plus the time that is allowed for a digest of all keys.
//   - An agreement with a peer that is behind is not final, because the timelines may diverge at a later revision. So
//     the member compares again until both have reached the index and the revision of the one that was ahead. It
//     compares once more before it serves.
//   - If this member has compacted the peer's current revision, the peer may catch up. But the peer can neither make
//     linearizable reads nor become the leader until its data has matched or it has caught up.
//   - If a member has just bootstrapped, but a peer's data shows that the member has run before, the member has lost
//     its volume. It stops before it has voted.
//   - If a member has just been restored, but a peer's data shows that the member has run before, the peer still has
//     the data from before the restore. The peer counts as different.
//   - Raft ignores a peer with different data until that peer restarts. The peer is informed of the difference.
//   - A member whose data differs from that of a majority of the voters stops. Its next start is rejected too, unless
//     that start uses --force-new-cluster, or the member was just restored and the majority was not.
//   - A member whose data differs from that of fewer voters begins to serve only if a majority agrees with it.
//   - A sole voter that other machines can reach waits briefly for connections from members of a cluster that it may
//     have forgotten (see listen.go).
//
// For example, m1 and m2 have bootstrapped the cluster again, and have 40 new keys. m3 returns with 5 old keys, at
// revision 6. It requests the digest at revision 6 from both, finds the difference, and stops before it has exchanged
// an entry with them.
//
// # Limits
//
// Leases and passwords are not compared. Users are compared only after a restore (see users.go). A digest covers only
// the newest value of each key.
//
// A difference can go unnoticed if the peers have compacted a member's revision, and that member has also run on their
// timeline. The member may then be admitted, and the peers' snapshot or entries overwrite its data.
package samedata
