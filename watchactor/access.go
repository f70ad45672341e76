package watchactor

import (
	"context"
	"time"
)

// Access decides which ranges one stream may watch. A refusal becomes the cancel reason; "" permits the range.
// Ranges are in wire form, with an empty key replaced by "\x00".
//
// A policy must be visible to Changed and Refusal no later than the first event written under it is visible in History.
type Access interface {
	// Admit checks a create request. It runs in the goroutine that calls Stream.Request, and may wait.
	Admit(ctx context.Context, key, end []byte) (refusal string)
	// Changed reports whether the policy has changed since the last call. It is called for every response with
	// events, so it must be cheap and must not wait. Calls of Changed, Recheck and Refusal never overlap.
	Changed() bool
	// Recheck checks a running watch after a change. It must not wait.
	Recheck(key, end []byte) AccessDecision
	// Refusal checks an admitted create when the actor handles it, and a watch that is to be cancelled. It must not wait.
	Refusal(key, end []byte) string
}

// AccessDecision says what becomes of a running watch.
//
// Tools replace a permission by revoking and granting it. etcd checks a watch only when it is created, so its clients
// do not reopen one that ends in between. Such a watch is therefore suspended: its cursor stands still, and it gets
// neither events nor progress. It resumes there if it is permitted within suspensionMax, and is cancelled otherwise.
// That discloses nothing, because whoever has the permission again can read the same events from history.
type AccessDecision uint8

// The verdicts of an Access.
const (
	Refused AccessDecision = iota
	Suspended
	Permitted
)

// suspension is the state of a watch that waits for its permission.
type suspension struct {
	until time.Time
	// skipped says that the watch was ready meanwhile. Its cursor does not report that a second time.
	skipped bool
}

// suspensions is what a stream knows of its suspended watches.
type suspensions struct {
	count int
	armed bool // a timer runs to the end of the oldest
}

// AccessChanged makes idle streams check their watches again. Streams with events to send do so anyway.
// It takes constant time and never waits.
func (c *Client) AccessChanged() { c.hub.Tick() }

func (s *Stream) refusal(keys Range) string {
	if s.access == nil {
		return ""
	}
	return s.access.Refusal([]byte(keys.Key), []byte(keys.End))
}

// checkAccess applies a changed policy to the watches.
func (s *Stream) checkAccess() {
	if s.access == nil || !s.access.Changed() {
		return
	}
	for _, w := range sortedValues(s.watches) {
		switch s.access.Recheck([]byte(w.keys.Key), []byte(w.keys.End)) {
		case Permitted:
			s.endSuspension(w)
		case Suspended:
			s.suspend(w)
		case Refused:
			s.cancelIfRefused(w)
		}
	}
}

func (s *Stream) cancelIfRefused(w *watch) {
	reason := s.refusal(w.keys)
	if reason == "" {
		s.endSuspension(w)
		return
	}
	header := s.client.revision()
	if b := s.progress.barrier; b != nil {
		header = b.revision
	}
	s.remove(w)
	s.control = append(s.control, Frame{WatchID: w.id, HeaderRevision: header, Canceled: true, CancelReason: reason})
}

// suspend does not extend a suspension, or frequent changes to other users would keep the watch for ever.
func (s *Stream) suspend(w *watch) {
	if w.suspension != nil {
		return
	}
	w.suspension = &suspension{until: s.client.sys.Clock().Now().Add(suspensionMax)}
	s.suspended.count++
	s.armSuspensions(suspensionMax)
}

func (s *Stream) armSuspensions(wait time.Duration) {
	if s.suspended.count > 0 && !s.suspended.armed {
		s.suspended.armed = true
		s.progress.self.After(wait, suspensionDue{})
	}
}

func (s *Stream) endSuspension(w *watch) {
	if w.suspension == nil {
		return
	}
	if w.suspension.skipped && !w.removed {
		s.round = append(s.round, w)
	}
	w.suspension = nil
	s.suspended.count--
}

// expireSuspensions runs when the timer fires.
func (s *Stream) expireSuspensions() {
	s.suspended.armed = false
	now := s.client.sys.Clock().Now()
	next := suspensionMax
	for _, w := range sortedValues(s.watches) {
		switch {
		case w.suspension == nil:
		case now.Before(w.suspension.until):
			next = min(next, w.suspension.until.Sub(now))
		default:
			s.cancelIfRefused(w)
		}
	}
	s.armSuspensions(next)
}

// skipIfSuspended reports whether a watch that is ready must miss its turn.
func (w *watch) skipIfSuspended() bool {
	if w.suspension == nil {
		return false
	}
	w.suspension.skipped = true
	return true
}
