// Package resize halves and doubles the memory limit of running members, as an autoscaler does, while their clients
// ask for more than either limit holds. No member may be killed, and package history judges what the workload saw.
//
// The test needs the build tag long, and a memory cgroup that this user may create. By default it makes 6 changes.
//
//	just campaign resize changes=100 seed=17
//
// Version 1 of cgroups refuses a limit below what a member holds, and version 2 kills the member. So the test lowers a
// limit in steps, each to just above what the member holds. The member must give way until the half is reached.
//
// Further tests fill small containers with keys, and then make the entries that need most memory: the end of a lease,
// deletions that a follower gets together, and a snapshot.
//
// A seed fixes the order of the members and the pauses, but not the timing.
package resize
