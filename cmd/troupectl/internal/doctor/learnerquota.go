package doctor

import (
	"fmt"

	"troupe/proto/bytesize"
)

// smallLearners returns the learners whose quota is smaller than every voter's quota, and also the smallest quota of a
// voter. If such a learner is full, the fix is a larger quota for the learner, and not a compaction of the cluster's
// history.
func (j *diagnosis) smallLearners() (learners []*member, votersQuota int64) {
	members := filter(j.members, func(m *member) bool { return m.reachable() && m.state.quota != 0 })
	voters := filter(members, func(m *member) bool { return !m.Learner })
	if len(voters) == 0 {
		return nil, 0
	}
	votersQuota = -1
	for _, m := range voters {
		if smallerQuota(m.state.quota, votersQuota) {
			votersQuota = m.state.quota
		}
	}
	return filter(members, func(m *member) bool { return smallerQuota(m.state.quota, votersQuota) }), votersQuota
}

// smallerQuota reports whether quota a is smaller than quota b. A negative quota is unlimited.
func smallerQuota(a, b int64) bool { return a > 0 && (b < 0 || a < b) }

// learnerQuota reports a learner whose database is near or above its quota, while the voters have a larger quota.
func (j *diagnosis) learnerQuota(m *member, votersQuota int64) {
	j.find(warning, m, fmt.Sprintf("this learner's database has %s, and its quota is only %s",
		bytesize.Format(m.state.size), bytesize.Format(m.state.quota)),
		fmt.Sprintf("Restart it with --quota-backend-bytes=%d before it becomes a voter. A voter above its quota stops "+
			"all writes, so a learner above its quota is not promoted automatically.", votersQuota))
}
