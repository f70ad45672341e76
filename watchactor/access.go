package watchactor

import (
	"context"
	"time"
)

// Access decides which key ranges one stream may watch. A method that returns a refusal returns "" to permit the range.
// Any other string becomes the watch's cancel reason. Ranges are passed as in the client's request, except that an
// empty key is replaced by "\x00".
//
// A new auth policy must be visible to Changed and Refusal no later than the store (Config.History) shows the first
// event that was written under that policy.
type Access interface {
	// Admit checks a request to create a watch. It runs in the goroutine that calls Stream.Request, and may block.
	Admit(ctx context.Context, key, end []byte) (refusal string)
	// Changed reports whether the auth policy has changed since the last call. The stream calls it for every response with
	// events, so it must be cheap and must not block. Calls of Changed, Recheck and Refusal never overlap.
	Changed() bool
	// Recheck checks a running watch after the auth policy has changed. It must not block.
	Recheck(key, end []byte) AccessDecision
	// Refusal checks a range against the current policy, and must not block. The stream calls it when it creates a watch
	// that Admit has permitted earlier, and again just before it cancels a watch for lack of permission.
	Refusal(key, end []byte) string
}

// AccessDecision is what happens to a running watch after the auth policy has changed.
//
// Tools often replace a permission by revoking it and granting it again. etcd checks a watch only at its creation, so
// etcd's clients do not reopen a watch that is cancelled in between. A watch that loses its permission is therefore
// normally suspended first: it keeps its position, and gets neither events nor progress responses. If the permission
// returns within suspensionMax, the watch resumes at that position. Otherwise the watch is cancelled. The decision
// Refused skips the suspension.
//
// Resuming discloses nothing, because a user who has the permission again could read the same events from history.
type AccessDecision uint8

// The results of Access.Recheck.
const (
	Refused AccessDecision = iota
	Suspended
	Permitted
)

// suspension is the state of a watch that has lost its permission, and waits for the permission to return.
type suspension struct {
	until time.Time
	// skipped is true if the watch had events to send during the suspension, and missed its turn. The stream is notified
	// of those events only once, so the stream must queue the watch when the suspension ends.
	skipped bool
}

// suspensions is a stream's state for all its suspended watches.
type suspensions struct {
	count int
	armed bool // a timer is set for the end of the oldest suspension
}

// AccessChanged makes idle streams check the permissions of their watches again. A stream that has events to send
// checks them even without this call. AccessChanged takes constant time and never blocks.
func (c *Client) AccessChanged() { c.hub.Tick() }

func (s *Stream) refusal(keys Range) string {
	if s.access == nil {
		return ""
	}
	return s.access.Refusal([]byte(keys.Key), []byte(keys.End))
}

// checkAccess checks all watches of the stream again if the auth policy has changed. It resumes, suspends or cancels
// each watch accordingly.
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

// suspend suspends a watch. If the watch is suspended already, its deadline stays the same. Otherwise frequent changes
// to the permissions of other users would keep the watch suspended forever.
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

// expireSuspensions runs when the timer for suspensions fires. It cancels the watches whose suspension has run out and
// that are still not permitted.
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

// skipIfSuspended reports whether the watch is suspended, and so must miss its turn to send. If so, it sets
// suspension.skipped.
func (w *watch) skipIfSuspended() bool {
	if w.suspension == nil {
		return false
	}
	w.suspension.skipped = true
	return true
}
