package placement

import "slices"

// loadElections is the number of election timeouts for which a call counts as recent. A leader with fewer recent calls
// than this number, so less than one call for each election timeout, counts as idle.
const loadElections = 5

// Load describes how much clients use a member. The zero value means unknown, as for a member that reports no load.
type Load struct {
	Known bool
	// Open is set if the member has open streams, or calls that wait for other clients.
	Open bool
	// Calls is the number of the member's recent calls, including the calls that it has rejected.
	Calls uint32
}

// Unused reports whether the member is known to have no clients.
func (d Load) Unused() bool { return d == Load{Known: true} }

// Window computes how much a counter has increased over the last loadElections election timeouts.
type Window struct{ samples []sample }

type sample struct {
	at    int
	total uint64
}

// Observe records the counter's total at the tick now, and returns the counter's increase within the window.
func (w *Window) Observe(now, electionTicks int, total uint64) uint64 {
	w.samples = append(w.samples, sample{now, total})
	for len(w.samples) > 1 && w.samples[1].at <= now-loadElections*electionTicks {
		w.samples = slices.Delete(w.samples, 0, 1)
	}
	return total - w.samples[0].total
}

// servesMostCalls reports whether the leader is not idle, and has more recent calls than all other members together.
//
// A call through a follower takes one more round trip than a call at the leader. Suppose that all clients use the
// leader m1, and the link from m1 to m3 is cut. A transfer to m2 would reconnect m3, which no client uses, and would
// slow down every call. So such a leader keeps its leadership, unless gainsClients is true or the candidate has a
// higher priority.
func servesMostCalls(v *View) bool {
	others := v.Forwarded
	for i := range v.Followers {
		if f := &v.Followers[i]; f.Heard {
			others += uint64(f.Report.Load.Calls)
		}
	}
	return v.Calls >= loadElections && v.Calls > others
}

// gainsClients reports whether follower f reaches a voter that does not respond to the leader, and that may have
// clients.
//
// The leader gets information about that voter's clients only from the followers that ping the voter, and their reports
// arrive at different times. So the voter counts as having clients if any follower reaches it and does not report it as
// being without clients (Links.Unused).
//
// For example, the leader m1 is cut off from m5. Both m2 and m3 reach m5, and m3 is the better candidate. A client
// connects to m5, and m2 reports that first. If each candidate were rated only by its own report, m2 would become the
// leader instead of m3.
func gainsClients(v *View, f *Follower) bool {
	var used Set
	for i := range v.Followers {
		if witness := &v.Followers[i]; witness.Heard {
			used |= witness.Report.Responsive &^ witness.Report.Unused
		}
	}
	used &= f.Report.Responsive
	return slices.ContainsFunc(v.Followers, func(other Follower) bool {
		return !other.Heard && used.Has(slices.Index(v.Voters, other.ID))
	})
}
