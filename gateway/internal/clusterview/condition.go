package clusterview

import (
	"fmt"
	"slices"
	"time"

	"troupe/raftactor/transport/peerapi"
)

// trendAgeMax is the maximum age of an earlier sample that is used to decide whether a member is catching up.
const trendAgeMax = 10 * time.Second

// condition returns the reason why a reachable member does not serve its clients, or "" if there is none.
func condition(s peerapi.Status) string {
	switch {
	case s.Damaged:
		return "cannot use its database"
	case s.DiskFull:
		return "has a full disk"
	case s.DiskStalled:
		return "has a stalled disk"
	case s.Behind:
		return "sends its clients away"
	}
	return ""
}

func (m *Member) lags() bool { return m.Lag != nil && *m.Lag > lagMax }

// gainsSince reports whether a member's applied index is now closer to the leader's commit index than in the sample
// earlier. It is false if earlier is nil or older than trendAgeMax, and for a member that neither lags nor has a reason
// to serve no clients (Member.Condition). The comparison is needed because a lagging member is not necessarily catching
// up: with a slow disk or link, it may be falling further behind.
func (m *Member) gainsSince(earlier *View, now time.Time) bool {
	if earlier == nil || now.Sub(earlier.Time) > trendAgeMax || m.Lag == nil || !m.lags() && m.Condition == "" {
		return false
	}
	return slices.ContainsFunc(earlier.Members, func(then Member) bool {
		return then.ID == m.ID && then.Lag != nil && *m.Lag < *then.Lag
	})
}

// problem describes the member's lag and its Condition. It returns "" if the member keeps up and serves its clients.
func (m *Member) problem() (text string) {
	switch {
	case m.lags() && m.Condition != "":
		text = fmt.Sprintf("%s is %d entries behind, and %s", m.Name, *m.Lag, m.Condition)
	case m.lags():
		text = fmt.Sprintf("%s is %d entries behind", m.Name, *m.Lag)
	case m.Condition != "":
		text = m.Name + " " + m.Condition
	}
	if m.CatchingUp {
		text += "; it is catching up"
	}
	return text
}
