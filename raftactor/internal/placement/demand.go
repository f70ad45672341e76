package placement

import "slices"

// demandElections is for how many election timeouts a call counts. A leader with fewer calls than that is idle.
const demandElections = 5

// Demand is how clients use a member. The zero value means that it is unknown, as for a member that sends none.
type Demand struct {
	Known bool
	// Open says that it has streams, or calls that wait for other clients.
	Open bool
	// Calls is the number of its recent calls, including those that it refused.
	Calls uint32
}

// Unused reports whether the member is known to have no clients.
func (d Demand) Unused() bool { return d == Demand{Known: true} }

// Window turns a growing count into its increase over the last demandElections.
type Window struct{ samples []sample }

type sample struct {
	at    int
	total uint64
}

// Observe takes the count at a tick and returns the increase.
func (w *Window) Observe(now, electionTicks int, total uint64) uint64 {
	w.samples = append(w.samples, sample{now, total})
	for len(w.samples) > 1 && w.samples[1].at <= now-demandElections*electionTicks {
		w.samples = slices.Delete(w.samples, 0, 1)
	}
	return total - w.samples[0].total
}

// servesMostCalls reports whether the leader is not idle, and has more calls than all other members together. Each of
// its calls would take a second round trip after a transfer.
func servesMostCalls(v *View) bool {
	others := v.Forwarded
	for i := range v.Followers {
		if f := &v.Followers[i]; f.Heard {
			others += uint64(f.Report.Demand.Calls)
		}
	}
	return v.Calls >= demandElections && v.Calls > others
}

// gainsClients reports whether a follower reaches a voter that the leader does not, and that may have clients.
// Any follower's word for those counts, or the first to hear of them would be chosen instead of the best.
func gainsClients(v *View, f *Follower) bool {
	var used Set
	for i := range v.Followers {
		if witness := &v.Followers[i]; witness.Heard {
			used |= witness.Report.Answering &^ witness.Report.Unused
		}
	}
	used &= f.Report.Answering
	return slices.ContainsFunc(v.Followers, func(other Follower) bool {
		return !other.Heard && used.Has(slices.Index(v.Voters, other.ID))
	})
}
