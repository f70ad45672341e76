// Package replay rebuilds a cluster's database at a restore point of a continuous backup. It works offline, with the
// same state machine that a member uses. No timers run, so a lease ends only where the log revokes it.
//
// Choose finds the base backups from which a target can be reached. A replay downloads one of them, and then runs three
// stages concurrently: a goroutine reads and decodes segments, the MVCC store executes one batch of entries at a time,
// and the store's backend commits without syncing. As a check, the replay compares its revision with the revision that
// each segment's header records (Segment.End).
package replay
