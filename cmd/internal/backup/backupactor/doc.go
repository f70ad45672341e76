// Package backupactor is the archive actor, which backs a member up continuously in the format of package continuous.
//
// The actor holds no entry: it notes when each one was applied, and reads it back from the WAL. Nothing in the member
// waits for the object store. A pure core makes the decisions, and asks for I/O as jobs, each of which ends as one
// message. protocol.go lists the messages, jobs and other effects, and testdata has transcripts.
//
// # Rounds
//
// A round begins in every flush interval. It runs its jobs one after the other, in one of three states, each of which
// has a function and a file of its name. How the round ends decides the next state.
//
//	from       to         when
//	searching  standby    the WAL matches the end of a chain
//	searching  writing    the member has begun a chain, or finds its own segment at the end of one
//	standby    writing    the chain stood still, and the member has created the next segment
//	writing    standby    another member has created the next segment first, or this member stops
//	either     searching  the WAL lacks or contradicts the chain's entries, or a segment is damaged
//	either     searching  the store has lost the head, or a member without keys finds the chain encrypted
//
// Members coordinate only through the object store: whoever creates segment N+1 is the writer. A stop runs rounds until
// the chain holds all that was applied, for at most a second.
//
// # Runs
//
// An entry is dated when the writer applies it, so a restore by time must know where the dates may jump or be late. A
// segment therefore continues the head's run only if this process wrote the head, in the same period. A restart, a
// takeover, a step of the wall clock and a lost quorum each begin a run. An outage of the object store does not,
// because the member goes on noting times. applytimes.go ends periods, and nextRun in runs.go describes the run.
//
// # Maintenance
//
// A maintenance pass runs beside the rounds, so that neither delays the other. It lists the chain from its newest base
// on, takes a base if one is due or requested, and prunes. A standby leaves a due base to the writer for a while.
// schedule.go decides when, base.go has the steps of a base, and pruning.go chooses what to delete, by monotonic time.
// latest.go asks, as a restore would, whether the latest moment of the whole archive is this chain's.
// vanished.go notices if earlier moments are gone.
//
// # Ordering
//
//   - A segment is sent unchanged until the store has answered, because an earlier request may still arrive.
//   - A member joins or begins a chain only once the archive records its cluster as an owner.
//   - A member checks that the store holds its head before and after it adds a segment.
//   - A member joins or takes over a chain only if its last segment continues the one before it, or a base names it.
//   - The data directory lists a chain before the member adds another segment to it.
//   - The last object of a base is stored only after the chain has reached the base's index. If that fails, the parts
//     stay for as long as the request may still arrive.
//   - A base is read back whole before anything is deleted in its favour.
//   - An earlier chain's newest base is deleted only once the current chain can be restored from the same store.
//   - A cancelled job is awaited before the next one starts, so jobs that are blocked in a file system cannot pile up.
//     The copy of the database is released at once.
package backupactor
