// Package history records calls as clients saw them, and checks the guarantees of docs/concepts.md against them.
//
// Clients only record. Whatever the fault, one checker judges:
//
//	calls := history.NewRecorder(history.Options{Prefix: "load/"})
//	kv := pb.NewKVClient(calls.Conn("writer", "m1", conn)) // for clientv3: calls.DialOptions("writer")
//	... write, inject faults, and at the end read the whole prefix from each member ...
//	err := calls.Check().Err()
//
// Check may run at any time. A call that has failed, or still runs, has an unknown outcome unless it was refused.
//
// # Method
//
// A search for an order among thousands of overlapping calls would not end. It is not needed, because the API names
// the order: every answer has a revision. So the checker
//
//  1. collects the changes of keys that any answer or event has shown (observe.go),
//  2. finds the cause of each revision: one call, or the end of a lease (replay.go),
//  3. compares each answer and each watch with the resulting log (answers.go, watches.go, watchorder.go, locks.go), and
//  4. requires that revisions follow real time (timeline.go).
//
// Whether a lease exists has no revision. Porcupine searches for an order among each lease's calls (leases.go).
//
// Each violation names only the few calls and events that show it.
//
// # What a test must provide
//
// Every write under Options.Prefix must be recorded, and no lease ID used twice. Lock and Campaign must bring a lease.
//
// A watch of the whole prefix makes the log exact. Without one, a revision that no call has reported may hide a write
// with an unknown outcome, and the checker accepts what such a write would explain. It then finds a loss only if
// somebody reads the key.
//
// Some guarantees hold only under a condition that no client can see. The test states those with Recorder.Assume.
//
// # Histories that fork
//
// Check assumes that a revision has one meaning for good. That ends when an operator restores a backup, or puts back an
// old volume. Recorder.CheckForks judges such a history, by the weaker rules in forks.go.
//
// # Excuses
//
// exceptions.go describes the cases in which the checker accepts less, and a Result prints how often it did. Those that
// are limits of troupe also quote docs/known-limits.md.
// Only Lock is checked for taking a released lock again, because a Campaign may put its key any number of times.
package history
