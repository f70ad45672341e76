package doctor

import (
	"fmt"
	"time"
)

// The histograms count only the syncs that have ended. One that hangs shows in the age of its actor's running turn.
const (
	turnAge = "troupe_actor_busy_age_seconds"
	// walStallMin is two default election timeouts. A turn of the WAL is one append with its sync.
	walStallMin = 2 * time.Second
	// databaseStallMin is the default request timeout. A commit may rightly write many pages.
	databaseStallMin = 7 * time.Second
)

// stall is a write that has not ended. Its zero value is none.
type stall struct {
	file, flag string
	age        time.Duration
}

func (l limits) stallOf(m *member) stall {
	for _, c := range []struct {
		actor string
		stall
	}{
		{"raft/wal", stall{"WAL", "--wal-dir or --data-dir", walStallMin}},
		{"backend", stall{"database", "--data-dir", databaseStallMin}},
	} {
		ageIn := func(s sample) float64 { return value(s.metrics.find(turnAge, "kind", c.actor)) }
		seconds := max(ageIn(m.earlier), ageIn(m.sample))
		if age := time.Duration(seconds) * time.Second; age >= max(c.age, l.fsync) {
			c.age = age
			return c.stall
		}
	}
	return stall{}
}

// stalled reports whether the member's disk hangs. That explains its failed reads, its lag and a lost leader.
func (j *diagnosis) stalled(m *member) bool { return j.limits.stallOf(m) != stall{} }

// findStall reports whether it has recorded a finding.
func (j *diagnosis) findStall(m *member) bool {
	s := j.limits.stallOf(m)
	if s != (stall{}) {
		j.find(critical, m, fmt.Sprintf("its disk hangs: a write to its %s has not ended for %s", s.file, s.age),
			"Check the volume of its "+s.flag+", and the kernel log. The member goes on by itself once the disk answers.")
	}
	return s != stall{}
}

// quorumDespiteStalls judges a cluster in which no voter has served doctor, if a disk explains that. The voters that do
// not answer here may still have a quorum.
func (j *diagnosis) quorumDespiteStalls(voters []*member) (diagnosed bool) {
	stalled := filter(voters, j.stalled)
	if len(stalled) == 0 {
		return false
	}
	unseen := filter(voters, func(m *member) bool {
		connected, _ := j.link(m)
		return !m.reachable() && connected
	})
	switch {
	case len(unseen) >= j.majority():
		j.skip(nil, "the disk of "+names(stalled)+" hangs, and the other voters do not answer here")
	case len(filter(voters, (*member).reachable)) >= j.majority():
		j.find(critical, nil, "no quorum: no voter completes a linearizable read, and the disk of "+names(stalled)+" hangs",
			"Follow the finding about the disk, and bring back any voter that is down. Nothing is lost by waiting.")
	default:
		return false
	}
	return true
}
