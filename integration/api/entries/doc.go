// Package entries holds the test that feeds one sequence of requests to troupe and to the official etcd and compares
// all that comes back: answers, revisions, error codes and texts, the history that a watch replays, and HashKV at
// every revision.
//
// The requests become raft entries one for one, so this is the proof that troupe's apply is etcd's function of the
// entry. A failure prints the seed, the step and the requests before it; the same run is repeated with
//
//	go test -tags slow,compat ./integration/api/entries -entries.seed=N -entries.steps=M
//
// Without flags, three fixed seeds send 1,000 requests each. -entries.steps makes the run longer, and -entries.fresh
// adds a new seed. The first seed also runs against etcd 3.5.
//
// A second test writes entries with users, roles and permissions into a WAL, lets both servers replay it, and compares
// their databases and apply metrics. It takes the same flags.
//
// The package has no code outside its tests.
//
// # What is not compared
//
// The comparison with etcd masks, sorts or merges this:
//
//   - IDs of clusters and members, and the servers' URLs, which differ between any two servers.
//   - Raft's terms, which depend on how often a server has started.
//   - A lease's remaining time, because time passes between the two calls.
//   - The order of a lease's keys, which etcd takes from a map, and of leases, which follows the clock.
//   - The order of more than twelve keys that are equal in the sort target, because etcd's sort is not stable.
//   - Leases in a range with keys_only, which etcd 3.7 omits.
//   - Which events of the history share a response, because this test is about stored state. Package packing compares
//     that.
//   - The apply metrics of entries that a server writes for itself, whose number differs.
//   - With etcd 3.5: the hashed revision, which it omits; which of a transaction's several faults is reported; and
//     unknown sort options, on which it crashes.
package entries
