package doctor

import "time"

// lagFsyncFactor is used to decide whether a slow disk explains a member's lag. That is the case if most fsyncs take
// longer than lagFsyncFactor times --max-fsync. A few slow fsyncs do not explain a lag, and have their own finding.
const lagFsyncFactor = 8

// lagAdvice returns advice on where to look first if m is behind, and "" if m is not behind. The member's own commit
// index shows whether the entries have not reached the member, or have only not been applied.
func (j *diagnosis) lagAdvice(m *member) string {
	switch {
	case j.behind(m.state.applied) <= j.limits.lag:
		return ""
	case j.stalled(m):
		return "Its disk hangs, so begin there."
	case m.diskFull() || m.mostFsyncsExceed(lagFsyncFactor*j.limits.fsync):
		return "Its disk is slow or full, so begin there."
	case j.behind(m.state.committed) <= j.limits.lag:
		return "It has the entries, but is slow to apply them: check the disk of its --data-dir, and its CPU."
	}
	return "The entries have not reached it: check its link to the leader, and then its disk."
}

// mostFsyncsExceed reports whether more than half of the WAL fsyncs between the two samples took longer than limit.
func (m *member) mostFsyncsExceed(limit time.Duration) bool {
	const name = "etcd_disk_wal_fsync_duration_seconds"
	slow, total := slower(m.metrics.first(name), limit)
	slowBefore, totalBefore := slower(m.earlier.metrics.first(name), limit)
	return total > totalBefore && slow > slowBefore && 2*(slow-slowBefore) > total-totalBefore
}

// behind returns by how many entries index lags behind the highest commit index of any member. doctor takes two samples
// of each member's status. behind uses the commit indexes of the earlier sample, so that writes between the two samples
// do not count as lag.
func (f facts) behind(index uint64) uint64 {
	committed := index
	for _, m := range filter(f.members, (*member).reachable) {
		committed = max(committed, m.earlier.state.committed)
	}
	return committed - index
}
