// Package chaos injects faults into clusters of three and five troupe processes under load: SIGKILL, SIGSTOP,
// partitions, full restarts, member replacement, and slow, hung and full disks, some of them two at once, mixed with
// snapshots, compaction and defragmentation. At the end a backup is restored into a cluster of another size.
//
// Package history checks what the clients saw. This package checks progress: a renewed lease outlives each fault,
// and under a disk fault leadership settles and the members with working disks fail no request.
//
// By default every fault occurs once. The shortest run, and a long one:
//
//	go test -tags long ./integration/campaign/chaos -chaos.members 3 -chaos.election 500ms
//	go test -tags long ./integration/campaign/chaos -v -timeout 30m -chaos.minutes 20 -chaos.seed 7
//
// The seed fixes the order of the faults, their durations and the choice among followers. It cannot fix the timing of
// the processes. Set TROUPE_TEST_LOGS to a directory to keep the members' logs.
package chaos
