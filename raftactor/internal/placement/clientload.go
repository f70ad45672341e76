package placement

import "slices"

// loadElections is for how many election timeouts a call counts. A leader with fewer calls than that is idle.
const loadElections = 5

// Load is how clients use a member. The zero value means that it is unknown, as for a member that sends none.
type Load struct {
	Known bool
	// Open says that it has streams, or calls that wait for other clients.
	Open bool
	// Calls is the number of its recent calls, including those that it refused.
	Calls uint32
}

// Unused reports whether the member is known to have no clients.
func (d Load) Unused() bool { return d == Load{Known: true} }

// Window turns a growing count into its increase over the last loadElections.
type Window struct{ samples []sample }

type sample struct {
	at    int
	total uint64
}

// Observe takes the count at a tick and returns the increase.
func (w *Window) Observe(now, electionTicks int, total uint64) uint64 {
	w.samples = append(w.samples, sample{now, total})
	for len(w.samples) > 1 && w.samples[1].at <= now-loadElections*electionTicks {
		w.samples = slices.Delete(w.samples, 0, 1)
	}
	return total - w.samples[0].total
}

// servesMostCalls reports whether the leader is not idle, and has more calls than all other members together.
//
// A call through a follower takes one more round trip than a call at the leader. Suppose that all clients use the
// leader m1, and the link from m1 to m3 is cut. A transfer to m2 would reconnect m3, which nobody uses, and slow every
// call down. So such a leader stays, unless gainsClients holds or the candidate has a higher priority.
func servesMostCalls(v *View) bool {
	others := v.Forwarded
	for i := range v.Followers {
		if f := &v.Followers[i]; f.Heard {
			others += uint64(f.Report.Load.Calls)
		}
	}
	return v.Calls >= loadElections && v.Calls > others
}

// gainsClients reports whether follower f reaches a voter that the leader does not hear, and that may have clients.
//
// The leader learns of such clients only from the followers that ping the voter, and their reports arrive at different
// times. So the voter counts as used if any follower reaches it and does not report it as unused.
//
// For example, the leader m1 is cut off from m5. Both m2 and m3 reach m5, and m3 is the better candidate. A client
// connects to m5, and m2 reports that first. If each candidate were judged by its own report, m2 would take over.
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
