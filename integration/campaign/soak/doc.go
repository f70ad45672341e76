// Package soak runs one cluster for a long time without a restart, and fails if anything leaks.
//
//	just campaign soak minutes=60 seed=7
//
// # Method
//
// Three members have TLS, authentication, an audit log, hash checks, automatic compaction and both kinds of backup. A
// mirror, its destination, a console, and a watch and a lease on each member last as long as they do.
//
// The run consists of rounds of up to a minute. In each, the storm's clients and those of clients_test.go take turns at
// a slow pace, and the leader moves. In every third, the last member is paused and falls behind the leader's log. The
// first member is not defragmented or paused, because a new database would hide what the old one has gathered.
//
// After each round the cluster returns to the same state: the round's leases have expired, its keys are deleted and
// compacted, and the raft log in memory holds only small entries. Then each process is measured. check_test.go has the
// quantities, and the rule that tells a leak from noise. At the end all clients leave, and the gauges must return to 0.
// Each member's goroutineleak profile must then be empty.
//
// A failed run keeps each round's heap and goroutine profiles, and prints what has changed in them.
//
// # Limits
//
//   - In an hour it finds about 6 MiB or 12,000 objects on a member's heap, or one goroutine or descriptor per round.
//     The default of eight short rounds finds only large leaks.
//   - It misses what a change of the leader frees, and whatever has a period of hours, such as the daily scrub.
//   - The mirror and the console have no profiles, so only their anonymous memory and descriptors are measured.
//   - Failed calls are only printed, because the machine may be overloaded. But the main kinds must still succeed in
//     the second half of the run, and the members' hashes must agree. The campaign faults checks the guarantees.
//   - The seed fixes the clients' choices, but not how they interleave. It needs Linux.
//
// The package has no code outside its tests.
package soak
