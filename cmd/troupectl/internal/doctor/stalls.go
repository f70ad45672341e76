package doctor

import (
	"fmt"
	"time"
)

// The members' fsync histograms count only the syncs that have finished, so they do not show a disk that hangs. This
// file detects a hanging write from the age of the current turn of the actor that writes. A turn is an actor's handling
// of a message.
const (
	turnAge = "troupe_actor_busy_age_seconds"
	// walStallMin is how long one append to a member's WAL, together with its sync, must last for doctor to report a
	// hanging disk. It is twice the default election timeout. A higher --max-fsync takes its place.
	walStallMin = 2 * time.Second
	// databaseStallMin is how long the actor that writes a member's database must be busy with one message for doctor to
	// report a hanging disk. It is as long as the default request timeout, because a healthy commit may have to write many
	// pages.
	databaseStallMin = 7 * time.Second
)

// stall describes a disk write that has not finished. The zero value means that there is no such write.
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

// stalled reports whether the member's disk hangs. A hanging disk explains why the member fails reads, lags, or has
// lost its leader.
func (j *diagnosis) stalled(m *member) bool { return j.limits.stallOf(m) != stall{} }

// findStall records a finding if the disk of m hangs, and reports whether it has done so.
func (j *diagnosis) findStall(m *member) bool {
	s := j.limits.stallOf(m)
	if s != (stall{}) {
		j.find(critical, m, fmt.Sprintf("its disk hangs: a write to its %s has not ended for %s", s.file, s.age),
			"Check the volume of its "+s.flag+", and the kernel log. The member goes on by itself once the disk answers.")
	}
	return s != stall{}
}

// quorumDespiteStalls handles the quorum check if no voter has completed doctor's linearizable read and some voter's
// disk hangs. If a majority of the voters is unreachable for doctor but connected to other members, there may still be
// a quorum, and the check is skipped. If doctor reaches a majority, it reports the lost quorum and blames the disk. In
// all other cases quorumDespiteStalls records nothing and returns false.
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
