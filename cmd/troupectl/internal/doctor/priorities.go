package doctor

import "strconv"

const priorityMetric = "troupe_raft_leader_priority"

// priorities notes the values of --leader-priority if they differ. A leader with a lower one is no finding: it is right
// while the preferred member is unwell, which other checks report, and for a minute after any transfer.
func (j *diagnosis) priorities() {
	voters := filter(j.members, func(m *member) bool { return m.voter() && m.metrics[priorityMetric] != nil })
	groups := groupBy(voters, func(m *member) string { return strconv.Itoa(int(m.metrics.number(priorityMetric))) })
	if len(groups) < 2 {
		return
	}
	j.check.Note = "--leader-priority is " + describe(groups)
	for _, leader := range filter(voters, (*member).leads) {
		own := leader.metrics.number(priorityMetric)
		if len(filter(voters, func(m *member) bool { return m.metrics.number(priorityMetric) > own })) > 0 {
			j.check.Note += "; /debug/cluster says why " + leader.Name + " still leads"
		}
	}
}
