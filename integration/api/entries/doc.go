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
package entries
