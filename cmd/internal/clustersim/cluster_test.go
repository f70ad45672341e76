package clustersim

import (
	"slices"
	"testing"
)

// clusterSuite has one round of diskPlans, networkPlans and backupPlans.
var clusterSuite = suite{simulate: simulateCluster, seeds: 72, coverage: slices.Concat(coverage, planNames())}

// coverage lists what the seeds together must have exercised.
var coverage = []string{
	"from 1 to 2 voters", "from 2 to 3 voters", "from 3 to 4 voters", "from 4 to 5 voters", "from 5 to 4 voters",
	"from 4 to 3 voters", "from 3 to 2 voters", "from 2 to 1 voters", "disk stall after a start",
	"merged MsgApp", "merged MsgAppResp", "merged MsgHeartbeat", "merged MsgHeartbeatResp", "merged MsgProp",
	"lease checkpoint", "time to live", "snapshot on request",
	"3 members", "5 members", "message lost", "message duplicated", "message overtaken", "proposal returned",
	"partition", "one-way partition", "pause", "disk stall", "process exit", "power loss", "power loss everywhere",
	"crash between disk operations", "clean stop", "leadership transfer", "true report", "false report to all",
	"follower has a time", "time inherited",
	"false report to some", "living leader replaced", "member added", "member removed",
	"manual learner promoted", "auto learner promoted", "standby learner promoted",
	"snapshot installed", "snapshot cut short", "exit during an install", "install finished by a start",
	"catch-up from the WAL", "snapshot in place of the WAL",
	"write acknowledged", "write refused", "write denied", "write with unknown outcome", "read", "auth change",
	"lease renewed", "lease expired", "lock acquired", "watch event", "watch progress", "watch compacted",
	"lease holder stranded", "hash compared", "history linearized by search",
	"slow disk among other faults", "all disks slow among other faults", "full disk among other faults",
	"no space for a file", "no space for a commit", "write refused for space", "request outlasted two election timeouts",
	"hand-over from a slow disk", "hand-over from a hung disk", "hand-over from a full disk",
	"restore of 1 into 3 members", "restore of 3 into 5 members", "restore of 5 into 3 members",
	"snapshot after a restore", "power loss before a term was synced",
	"member degraded", "member recovered", "member handing-over", "member draining",
	"slow network among other faults", "round trips above 300 ms", "transfer for reach", "transfer for priority",
	"late job of backend", "late job of archive", "late job of member", "defragmentation", "object store away",
	"object store refuses", "object store loses its answer", "object store stalls", "object arrives late",
	"archive taken over", "archive name taken", "archive final segment", "archive gap", "archive pruned",
	"archive restored", "archive base compared", "archive of an earlier cluster restored",
	"store vanishes", "store returns", "store mounted late", "store changes under a member", errStoreFull.Error(),
	errStoreReadOnly.Error(), "start with a wrong clock", "clock steps", "all keys change", "one member drops its keys",
	"one member's intervals change", "chain encrypted", "report restored", "report of nothing restorable",
	"deletion checked", "calm time restored exactly", timeExact + wrongClocks, timeUnsure + wrongClocks,
}

func planNames() (names []string) {
	for _, plan := range diskPlans {
		names = append(names, plan.name)
	}
	for _, plan := range networkPlans {
		names = append(names, plan.name)
	}
	for _, plan := range backupPlans {
		names = append(names, plan.name)
	}
	return names
}

func TestSeeds(t *testing.T) {
	total := clusterSuite.run(t)
	exact, unsure := total[timeExact+rightClocks], total[timeUnsure+rightClocks]
	if clusterSuite.mustCover() && exact <= 4*unsure {
		t.Errorf("with right clocks, %d times were restored exactly, and %d were unsure", exact, unsure)
	}
}
