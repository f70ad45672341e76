// Package protections implements the actor that publishes two things through raft: a member's backup settings, and the
// revocations of client certificates in its --client-crl-file. Every member then uses the safe combination of what all
// members have published, such as the longest retention and the revocations of all members. It reports where that
// combination differs from its own settings.
//
// The raft entry with a member's name and client URLs, which the member proposes at each start, already contains its
// backup settings. The actor proposes everything else, one entry of limited size at a time, and only while the member
// is ready. No other component waits for the actor.
//
// # Gaps
//
// etcd, and troupe before 0.14.0, ignore the published data when they apply an entry. A database that such a program
// has written therefore lacks that data, and so does a member that receives the database as a leader's snapshot. The
// gap can be detected, because the database then has no settings for the member that proposed the entry (see
// proto.StoredMember). A member that detects a gap sets Publication.Ask in its next entry. All members then publish
// their settings and all revocations again.
package protections
