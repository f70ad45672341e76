// Package protections is the actor that publishes a member's backup settings and its clients' revocations through raft.
// Every member then uses the safe combination of what all have published, and reports where that differs from its own
// setting.
//
// The entry that announces a member's start already contains its backup settings. The actor proposes everything else,
// one bounded entry at a time, and only while the member is ready. Nothing waits for the actor.
//
// # Gaps
//
// etcd, and troupe before 0.14.0, skip what a member publishes. A database that such a program has written therefore
// has gaps, also if it arrives as a leader's snapshot. Each skipped entry leaves a trace: the database lacks the
// settings of the member that proposed it (see proto.StoredMember). A member that finds such a trace asks, and all
// members then publish their settings and all revocations again.
package protections
