package doctor

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

const protectionInfo = "troupe_protection_info"

// protections returns the state of each protection, by its flag. etcd, and troupe before 0.12.0, publish none.
func (m *member) protections() map[string]string {
	states := map[string]string{}
	for _, s := range m.metrics[protectionInfo].GetMetric() {
		states[label(s, "flag")] = label(s, "value")
	}
	return states
}

// protection compares the members. A client chooses its member, and any member can come to write the backup, so the
// cluster has only the protection of its weakest one. The majority need not be right, as after a revocation that has
// reached one host, so the remedy names no side.
func (j *diagnosis) protection() {
	members := j.reachableMembers()
	j.revocations(members)
	flags := map[string]string{}
	for _, m := range members {
		maps.Copy(flags, m.protections())
		j.sharedSettings(m)
	}
	for _, flag := range slices.Sorted(maps.Keys(flags)) {
		groups := groupBy(members, func(m *member) string { return m.protections()[flag] })
		if len(groups) < 2 {
			continue
		}
		fix := "Unless a change is under way, give all members the same setting, and restart them one at a time."
		if strings.HasSuffix(flag, "-file") {
			fix = "Unless a change is under way, copy the current file to all members. Only one that lacks the flag needs " +
				"a restart."
		}
		j.find(warning, nil, fmt.Sprintf("the members' protection differs in --%s: %s", flag, describe(groups)), fix)
	}
}
