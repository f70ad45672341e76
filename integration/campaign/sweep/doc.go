// Package sweep fails each file operation of a real member's start in turn, and checks that it comes back by itself.
//
// Case n fails the nth system call on the member's directories with EIO: either only that call, or all calls from it on
// for a moment. Then the disk recovers. A supervisor restarts a member that exits. A series ends with the first start
// that is ready before its nth call. No byte is changed, and reads through a memory mapping do not fail.
//
// A sound member is started after a clean stop and after a kill, alone and in a cluster, with and without
// --initial-cluster-state=auto. It must return under its own ID with all acknowledged writes, without a repair. It must
// not report damage, and its database must never lose its newest commit, not even if the WAL could make up for that.
//
// Every write and read is recorded, and package history judges them after each case.
//
// A member whose database or WAL is really damaged must become a voter again, with one repair and one new ID. Its
// damaged file must be kept unchanged.
//
// A scrub must not accuse a sound database or write to it, and must not pass a damaged one. The next must be right.
//
// The cases of a series follow each other on the same directories. Once raft runs, timing decides the order of the
// calls, so a case's number only roughly names its call. A failure prints the call.
//
// Run the campaign after changing a start, or how an error of a file is handled. This repeats a part:
//
//	just campaign sweep run=Start/alone/killed/once first=40 last=60
package sweep
