package history

import (
	"time"

	"troupe/integration/internal/exception"
)

// allowance is an act of the operator after which CheckForks accepts less. The test declares its excuse.
type allowance struct {
	exception exception.Exception
	// member is set if that member may serve a history of its own from begin to end. Otherwise the whole cluster may go
	// back at begin, but not to before since.
	member            string
	since, begin, end time.Duration
}

// AllowLoss notes that the cluster may now lose the writes that clients have first seen after since, which is a value
// of Elapsed. It does not cover what they see from now on.
func (r *Recorder) AllowLoss(e exception.Exception, since time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.history.allowances = append(r.history.allowances, &allowance{exception: e, since: since, begin: r.Elapsed()})
}

// AllowApart notes that a member may serve a history of its own, from now until end is first called.
func (r *Recorder) AllowApart(e exception.Exception, member string) (end func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	a := &allowance{exception: e, member: member, begin: r.Elapsed(), end: never}
	r.history.allowances = append(r.history.allowances, a)
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		a.end = min(a.end, r.Elapsed())
	}
}

// apart returns the allowance under which a call's member may have served a history of its own, or nil.
func (h *history) apart(c *call) *allowance {
	for _, a := range h.allowances {
		if a.member != "" && a.member == c.member && a.begin <= c.end && c.begin <= a.end {
			return a
		}
	}
	return nil
}

// lossBetween returns the allowance under which a read may lack a key, or nil. first and last are the first call that
// has shown the key, and the last before the read.
func (h *history) lossBetween(first, last, read *call) *allowance {
	for _, a := range h.allowances {
		if a.member == "" && a.since <= first.end && last.begin <= a.begin && a.begin <= read.end {
			return a
		}
	}
	return nil
}
