package doctor

import "strconv"

const priorityMetric = "troupe_raft_leader_priority"

// priorities adds a note with the voters' values of --leader-priority if they differ.
//
// A leader with a lower priority than another voter is not a finding. That state is correct while the preferred member
// is unhealthy, which other checks report, and for a minute after any leadership transfer.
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
