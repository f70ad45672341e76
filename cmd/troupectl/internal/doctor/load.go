package doctor

import (
	"fmt"
	"time"

	"troupe/proto/bytesize"
	"troupe/proto/loadreport"
)

const (
	// notedWeightMin is the total load of a member from which doctor adds a note about the member's heaviest client. It
	// corresponds to 1 MiB or 53 calls a second.
	notedWeightMin = 1 << 20
	// waitedMin is how many seconds per second the other clients must spend waiting before that is a finding. It keeps a
	// single delayed call from being reported.
	waitedMin = 0.1
)

// contention is the check that reports a member at which clients wait longer than --max-wait on average behind a
// heavier client. A client that waits only for its own calls is merely busy, and does not fail the check. At most, a
// note names the heaviest client of the busiest member.
func (j *diagnosis) contention() {
	j.check.Status = notApplicable
	var busiest *member
	most := float64(notedWeightMin)
	for _, m := range j.reachableMembers() {
		if m.loadError != "" {
			j.skip(m, "no load: "+m.loadError)
		}
		if m.load == nil {
			continue
		}
		j.check.Status = passed
		if len(m.load.Clients) == 0 {
			continue
		}
		if who, wait := longestWait(m.load); wait > j.limits.wait {
			j.find(warning, m, fmt.Sprintf("%s; %s wait %s on average", describeHeaviest(m.load), who, wait),
				"Slow that client down, make its requests smaller, or spread the clients over more members. top shows "+
					"its connections:", j.command(m, "top", "--once", "--view", "connections"))
		} else if m.load.Total.Weight >= most {
			busiest, most = m, m.load.Total.Weight
		}
	}
	if busiest != nil {
		j.check.Note = "on " + busiest.Name + ", " + describeHeaviest(busiest.load)
	}
}

// longestWait returns the longest mean wait per call, and a description of who waits that long. It considers each
// client except the heaviest, and also all of those clients together. It ignores any of these that waits for less than
// waitedMin seconds per second.
func longestWait(r *loadreport.Report) (who string, wait time.Duration) {
	heaviest := r.Clients[0]
	consider := func(name string, rates loadreport.Rates) {
		mean := time.Duration(rates.WaitPerCall() * float64(time.Second)).Round(time.Millisecond)
		if rates.WaitedSeconds >= waitedMin && mean > wait {
			who, wait = name, mean
		}
	}
	for _, c := range r.Clients[1:] {
		consider("the calls of "+c.Name, c.Rates)
	}
	consider("the other clients' calls", loadreport.Rates{Calls: r.Total.Calls - heaviest.Calls,
		WaitedSeconds: r.Total.WaitedSeconds - heaviest.WaitedSeconds})
	return who, wait
}

func describeHeaviest(r *loadreport.Report) string {
	c, where := r.Clients[0], ""
	if c.Mostly != "" {
		where = ", mostly on " + c.Mostly
	}
	return fmt.Sprintf("client %s makes %.0f%% of the load%s (%.0f calls, %s and %.0f scanned keys a second)", c.Name,
		r.Percent(c.Rates), where, c.Calls, bytesize.Format(int64(c.ReceivedBytes+c.SentBytes)), c.ScannedKeys)
}
