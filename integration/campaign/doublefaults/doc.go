// Package doublefaults damages the database of one real member while another is down, behind, slow or lost.
//
// The rule: if a majority of the voters runs with sound WALs, and one of them has a sound database that those WALs can
// bring up to date, the cluster commits and serves without an operator. Whenever that holds, a round demands it.
// Otherwise it runs the commands of doctor's first advice, and may lose no more than they have announced.
//
// Each round has a new cluster of three members, or sometimes five, of which two may share the second fault. Its seed
// chooses who leads, the order of the faults, and how far the faulty member falls behind. Two faults alone always leave
// a quorum. So half of the rounds then lose the members that are ahead, or crash the damaged one. The seed does not
// decide the timing, and so not whether the damaged member has left by then. A round therefore tests the rule's
// condition on the running members, and not on its plan.
//
// Package history judges all calls, across the recovery if that promises to lose nothing. It cannot express a permitted
// loss. After any other recovery the round counts the lost revisions, and the checker judges the recovered keys as a
// stale read.
//
// A WAL that ends in a past term is an exception. A leader that was cut off has appended requests which its successor
// has replaced, and they have timed out. The restore applies them, as docs/members.md says, so its last revisions can
// be a state that no client has seen. The round then restores twice. The checker judges the part up to the WAL's commit
// index, and the whole may only add revisions to that part.
//
// Nobody restarts or replaces the damaged member: package damage tests that.
package doublefaults
