// Package samedata is the actor `compare`, which keeps members with different data apart.
//
// Raft assumes that members with the same log have the same data. An operator can break that with one slip: each host
// restores another snapshot, or two members lose their volumes and found the cluster again before the third returns.
// IDs come from the flags and every history begins with the same terms, so raft notices nothing.
//
// # The rule
//
// Members of one history never hold different things for one index or one revision. proof.go has the ways in
// which a member shows that a peer does. Nothing else counts: a peer that is silent, damaged, etcd or an older troupe
// proves nothing.
//
//   - A member that starts compares with each peer before raft talks to it, and so does each peer that it asks. That
//     also covers a member that was only cut off. A peer that sends raft messages but does not answer is admitted after
//     an election timeout. Until the member has caught up, this also holds for peers that its files do not list.
//   - An agreement with a peer that is behind is not final: the histories may part later. So the member compares again
//     until both have reached the index and the revision of the one that was ahead, and once more before it serves.
//   - A peer whose revision is compacted here may catch up, but neither reads nor leads until it has agreed or
//     caught up.
//   - A founder that a peer knows to have run before has lost its volume. It stops before it has voted.
//   - A peer that knows a member which was just restored to have run is from before the restore, and so differs.
//   - Raft does not talk to a peer that differs, until that starts again. The peer is told.
//   - A member that differs from a majority of the voters stops, and its next start is refused, unless it was
//     just restored and they were not. One that differs from fewer begins to serve only if a majority agrees with it.
//   - A sole voter listens for the members that it may have forgotten (listen.go).
//
// For example, m1 and m2 have founded the cluster again, and have 40 new keys. m3 returns with 5 old ones, at revision
// 6. It asks both for their digest at revision 6, and stops before it has exchanged an entry with them.
//
// # Limits
//
// Leases and passwords are not compared, users only after a restore (users.go), and a digest covers only the newest
// values. A member whose revision the others have compacted may be admitted without proof if it has run in their
// history too. Their snapshot or their entries then overwrite its data.
package samedata
