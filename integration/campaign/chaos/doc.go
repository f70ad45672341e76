// Package chaos injects faults into clusters of three and five troupe processes under load: SIGKILL, SIGSTOP,
// partitions, full restarts and member replacement, mixed with snapshots, compaction and defragmentation. Package
// clustertest checks the resulting history.
//
// By default every fault occurs once. The shortest run, and a long one:
//
//	go test -tags long ./integration/campaign/chaos -run TestChaos/3_members -chaos.election 500ms
//	go test -tags long ./integration/campaign/chaos -v -timeout 30m -chaos.minutes 20 -chaos.seed 7
//
// The seed fixes the order of the faults, their durations and the choice among followers. It cannot fix the timing of
// the processes. Set TROUPE_TEST_LOGS to a directory to keep the members' logs.
package chaos
