// Package fullmemory fills small containers with keys, and then makes the entries that need most memory: the end of a
// lease, deletions that a follower gets together, and a snapshot. No member may be killed.
//
// The tests need the build tag long, and a memory cgroup that this user may create.
package fullmemory
