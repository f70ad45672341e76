package doctor

import "time"

// lagFsyncFactor times --max-fsync explains a lag. A few slow fsyncs do not, and have a finding of their own.
const lagFsyncFactor = 8

// lagAdvice says where to look first for a member that is behind, or is empty if it is not. Its own commit index tells
// whether the entries have reached it.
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

// mostFsyncsExceed judges the time between the two samples.
func (m *member) mostFsyncsExceed(limit time.Duration) bool {
	const name = "etcd_disk_wal_fsync_duration_seconds"
	slow, total := slower(m.metrics.first(name), limit)
	slowBefore, totalBefore := slower(m.earlier.metrics.first(name), limit)
	return total > totalBefore && slow > slowBefore && 2*(slow-slowBefore) > total-totalBefore
}

// behind compares with the commit index of the earlier sample, so writes during the examination do not count.
func (f facts) behind(index uint64) uint64 {
	committed := index
	for _, m := range filter(f.members, (*member).reachable) {
		committed = max(committed, m.earlier.state.committed)
	}
	return committed - index
}
