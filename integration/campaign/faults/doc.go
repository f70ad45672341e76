// Package faults is the runner for faults on real members. It has one table of faults and one workload with impatient
// callers. Package history judges what the clients saw, against every guarantee of docs/concepts.md.
//
// A seed draws a plan: a cluster, the size of its values, and a few episodes. An episode is one fault, or two of
// different kinds that overlap. While a majority is untouched, it must serve. Afterwards all members must serve with
// the same hash, and a lease that was renewed must live. A run prefers the seeds that add a fault or a pair of kinds.
//
//	just campaign faults                         # 500 faults, with every pair of kinds
//	just campaign faults preset=guarantees       # presets_test.go lists the presets
//	just campaign faults with=etcd-3.5 members=5 # every second member runs that program
//	just campaign faults replay=17               # one plan, with the other keys of the run that failed
//	just campaign faults run=Injected            # the checker must find each planted mistake
//	just campaign faults preset=guarantees server=etcd # prints what the checker finds there
//
// A seed does not fix the timing. Disk faults need Linux 5.19, and a resize needs a memory cgroup. For version 2:
//
//	integration/harness/cgroup/emulate ./integration/campaign/faults -test.run TestFaults$ \
//		-faults.emulated -faults.preset=resize -faults.count=1
//
// # Limits
//
// No episode takes the data of a majority: package doublefaults does. The only damage is a changed value, and package
// damage has the other kinds. No cluster has TLS or users. In a mixed cluster the impatient callers use only members
// of this version, and once etcd has taken part, a lease may expire early. A lock that is taken from its owner then
// counts only if a later call finds its lease.
//
// etcd neither starts nor keeps up on a very slow disk, and may never stop without a quorum, so it is spared both.
// exceptions_test.go lists the cases in which the runner demands less, and a run ends with how often it did.
package faults
