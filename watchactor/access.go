package watchactor

import (
	"context"
)

// Access decides which ranges one stream may watch. A refusal becomes the cancel reason; "" permits the range.
// Ranges are in wire form, with an empty key replaced by "\x00".
//
// A policy must be visible to Changed and Refusal no later than the first event written under it is visible in History.
type Access interface {
	// Admit checks a create request. It runs in the goroutine that calls Stream.Request, and may wait.
	Admit(ctx context.Context, key, end []byte) (refusal string)
	// Changed reports whether the policy has changed since the last call. It is called for every response with
	// events, so it must be cheap and must not wait. Calls of Changed and Refusal never overlap.
	Changed() bool
	// Refusal checks a running watch after a change, or an admitted create when the actor handles it. It must not wait.
	Refusal(key, end []byte) string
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

// checkAccess cancels the watches that are no longer permitted.
func (s *Stream) checkAccess() {
	if s.access == nil || !s.access.Changed() {
		return
	}
	header := s.client.revision()
	if b := s.progress.barrier; b != nil {
		header = b.revision
	}
	for _, id := range sortedKeys(s.watches) {
		if reason := s.refusal(s.watches[id].keys); reason != "" {
			s.remove(s.watches[id])
			s.control = append(s.control, Frame{WatchID: id, HeaderRevision: header, Canceled: true, CancelReason: reason})
		}
	}
}
