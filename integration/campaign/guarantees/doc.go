// Package guarantees checks every guarantee of docs/concepts.md on real members, with callers that time out and try
// again. The leader, or a follower that callers use, is killed, frozen, paused or cut off. Package history judges.
//
// The tests need the build tag long. By default each fault occurs once.
//
//	just campaign guarantees faults=300 clusters=4 seed=17
//	just campaign guarantees server=etcd           # or last-release: prints what the checker finds there
//	just campaign guarantees run=Planted           # each guarantee against a daemon with a mistake that breaks it
//
// A seed fixes the order of the faults and the callers' choices, but not the timing.
package guarantees
