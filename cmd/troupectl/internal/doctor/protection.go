package doctor

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

const protectionInfo = "troupe_protection_info"

// protections returns the member's protective settings, such as its revocation lists and its backup, by the name of
// their flag. etcd, and troupe before 0.12.0, publish none.
func (m *member) protections() map[string]string {
	states := map[string]string{}
	for _, s := range m.metrics[protectionInfo].GetMetric() {
		states[label(s, "flag")] = label(s, "value")
	}
	return states
}

// protection reports each protective setting, such as a certificate revocation list or the continuous backup, in which
// the members differ. A client can choose any member, and any member can become the writer of the backup, so the
// cluster is only as protected as its weakest member.
//
// The advice does not state which members are right, because the majority may be wrong. For example, a new revocation
// may have reached only one host.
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
