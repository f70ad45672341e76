// Package backupactor implements the actor that backs a member up continuously to an object store, in the format of
// package continuous. The actor's name, its metrics and its log messages call the continuous backup the "archive".
//
// The backup consists of base backups, which are copies of the database, and log segments, which hold raft entries. A
// chain is one unbroken sequence of segments with its base backups, and its last segment is the head. A restore point
// is the cluster's state after one entry. Package continuous defines the other terms.
//
// The actor keeps no entries in memory, apart from the segment that it is building or uploading. It records when each
// entry was applied, and later reads the entry from the WAL. So nothing else in the member waits for the object store.
//
// A pure core makes all decisions. It asks for I/O in the form of jobs, and gets each job's result as one message.
// protocol.go lists the messages, the jobs and the other effects, and testdata has transcripts of the core.
//
// # Rounds
//
// The actor begins a round in every flush interval. A round runs its jobs one after the other, in one of three states:
// searching, standby or writing. Each state has a handler and a file of the same name. The result of a round decides
// the next state. In this table, "either" means standby or writing.
//
//	from       to         when
//	searching  standby    the WAL matches the end of a chain
//	searching  writing    the member has begun a chain, or finds its own segment at the end of a chain
//	standby    writing    a takeover is due (see takeoverDue), and the member has created the next segment
//	writing    standby    another member has created the next segment first, or this member stops
//	either     searching  the WAL lacks or contradicts the chain's entries, or a segment is corrupt
//	either     searching  the object store has lost the head
//	either     searching  a member without encryption keys finds that the chain is encrypted
//	either     searching  another cluster has become the owner of the backup
//	standby    searching  the object store has lost its conditional writes
//
// The object store decides which member writes: the member that creates segment N+1 is the writer. If the object store
// has no conditional writes, each member writes its own chain. When the actor stops, it runs rounds for at most a
// second, until the chain holds all applied entries.
//
// # Runs
//
// An entry's timestamp is the time at which the writer applied it. So a restore by time must be able to tell where the
// timestamps may jump or be late. For that purpose segments are grouped into runs, within which the timestamps are
// consistent.
//
// A segment continues the head's run only if this process wrote the head, and did so in the same period and with the
// same encryption keys. A period is a time in which the wall clock did not step and the member kept up with the
// cluster. So a restart, a takeover, a step of the wall clock and a lost quorum each begin a new run. An outage of the
// object store does not, because the member keeps recording apply times. applytimes.go tracks the periods, and nextRun
// in runs.go builds a run's header.
//
// # Maintenance
//
// A maintenance pass runs concurrently with the rounds, so that neither delays the other. The pass lists the chain from
// its newest base backup on, takes a base backup if one is due or requested, and prunes expired objects. A standby
// waits for a while before it takes a due base backup, so that the writer can take it first.
//
//   - schedule.go decides when a pass runs.
//   - base.go has the steps of a base backup.
//   - pruning.go chooses what to delete, by monotonic time.
//   - latest.go checks, as a restore would, that the whole backup's latest restore point is on this chain's timeline.
//   - vanished.go detects that earlier restore points have disappeared.
//
// # Ordering
//
//   - Each retry of a segment's upload sends the same bytes, until the object store has accepted or rejected the
//     segment. The reason is that an earlier request may still arrive.
//   - A member joins or begins a chain only after the backup records the member's cluster as an owner.
//   - Before and after a member adds a segment, it checks that the object store holds the head.
//   - A member joins or takes over a chain only if the chain's last segment is its first, continues the segment before
//     it, or is referred to by a base backup.
//   - A member records a chain in its data directory before it adds a further segment to that chain. If that write
//     fails, the member logs the error and continues.
//   - The last object of a base backup is stored only after the chain has reached the base backup's index. If that
//     upload fails, the parts are kept for as long as the request may still arrive.
//   - A base backup is read back in full before the older base backups that it replaces are deleted.
//   - The newest base backup of an earlier chain is deleted only once the current chain can be restored from the same
//     object store.
//   - After a job is cancelled, the next job starts only when the cancelled job has ended, so that jobs that are
//     blocked in a file system cannot pile up. The copy of the database is released without waiting for the job.
package backupactor
