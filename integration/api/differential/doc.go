// Package differential holds the test that runs the same script of calls against troupe and against the official etcd,
// side by side, and compares everything that comes back: answers, error codes and texts, the events of every watch, the
// order of control answers, hashes, every record of the files that Snapshot sends, and all of it again after restarts
// and kill -9.
//
// A script is a list of lines, one call each, with revisions counted as on a fresh store:
//
//	Put key:"a" value:"1"
//	Watch 0 create_request:{key:"a" start_revision:2}
//	Kill
//
// Random scripts come from a seed; a difference is shrunk to a short script and printed with both answers. The files of
// testdata are such scripts: differences that there have been, and edges that are easily got wrong. What is left out of
// the comparison is listed below, and what differs on purpose in exceptions_test.go; a run prints how often
// each was used. Without flags the seeds 1 to 60 run; -differential.seeds changes their number, and
// -differential.minutes runs new seeds for a time.
//
//	go test -tags slow,compat ./integration/api/differential -v -differential.minutes=10
//	go test -tags slow,compat ./integration/api/differential -v -differential.seed=N
//	go test -tags slow,compat ./integration/api/differential -v -differential.script=FILE
//
// TestAuth runs random scripts in which users, roles and permissions change and each call has a caller. They are not
// shrunk: -differential.seed replays one and prints every call with etcd's answer. Their deliberate differences are
// recognized in authdeliberate_test.go.
//
//	go test -tags slow,compat ./integration/api/differential -v -run TestAuth -timeout 0 -differential.minutes=10
//
// The package has no code outside its tests.
//
// # What is not compared
//
// The comparison with etcd masks, sorts or merges this:
//
//   - IDs of clusters and members, and the servers' URLs, which differ between any two servers. Members are sorted
//     after their IDs are replaced.
//   - Raft's terms and indexes, because each server also writes entries of its own.
//   - The size and the hash of the database file, which depend on its pages and on those indexes. HashKV is compared.
//   - A lease's remaining time, because time passes between the two calls. A short lease is not compared if the
//     machine was so slow that it may have expired.
//   - The order of a lease's keys, which etcd takes from a map, and of leases, which follows the clock.
//   - The order of alarms, which etcd takes from a map, and the spaces in their text, which protobuf varies.
//   - The order of more than twelve keys that are equal in the sort target, because etcd's sort is not stable.
//   - Leases in a range with keys_only, which etcd 3.7 omits.
//   - The storage version just after a start, which etcd raises seconds later.
//   - Password hashes after their version and cost, because the salt is random.
//   - Simple tokens after a restart, which survive only if their entry is applied again.
//   - Members' URLs after a restart that follows a refused update, which etcd then applies.
//   - Which revisions share a response, for a watch that has asked for history: etcd reads that every 100 ms. Its
//     headers must still cover no unsent event. Any other watch must get one revision in each response and header.
//   - Fragments of a response with several revisions, where troupe sends whole revisions instead.
//   - The order of responses to different watches of a stream, which troupe does not keep. For the same reason a
//     watch is cancelled only after it has all its events.
//   - The number of periodic progress notifications, which follow a timer with jitter.
//   - The end of a half-closed stream without watches, which etcd keeps open.
//   - How streams end when their server stops, and watches that a compaction overtakes. Both are races.
//   - A compaction at a revision that deleted a key and put it again, where etcd loses the key.
//   - A downgrade while an added member does not run, which would never finish.
//   - gRPC's headers and trailers, in which neither server sets anything of its own.
//   - Concurrent writes, because their order is a race. Package packing has them.
package differential
