package watchactor

import (
	"context"

	"troupe/actors"
	"troupe/proto"
)

// Access decides which ranges one stream may watch. A refusal becomes the cancel reason; "" permits the range.
// Ranges are in wire form, with an empty key replaced by "\x00".
//
// A policy must be visible to Changed and Refusal no later than the first event written under it is visible in History.
type Access interface {
	// Admit checks a create request. It runs in the goroutine that calls Stream.Request, and may wait.
	Admit(ctx context.Context, key, end []byte) (refusal string)
	// Changed reports whether the policy has changed since the last call. The stream's actor calls it at the start of
	// every turn, so it must be cheap and must not wait.
	Changed() bool
	// Refusal checks a running watch after a change, or an admitted create when the actor handles it. It must not wait.
	Refusal(key, end []byte) string
}

// AccessChanged makes idle streams check their watches again. Streams with events to send do so anyway.
// It takes constant time and never waits.
func (c *Client) AccessChanged() {
	if !c.recheckPending.Swap(true) {
		_ = c.hub.Tell(actors.Normal, recheck{}) // resync never refuses
	}
}

// recheck travels through the hub to every stream with an Access. At most one waits in each mailbox.
type recheck struct{}

func (recheck) hubMessage()    {}
func (recheck) hubEffect()     {}
func (recheck) streamMessage() {}

// recheckStreams runs in the hub's turn.
func (c *Client) recheckStreams() {
	c.recheckPending.Store(false)
	for _, s := range c.listStreams() {
		if s.access != nil && !s.recheckPending.Swap(true) && s.getRef().Tell(actors.Control, recheck{}) != nil {
			s.recheckPending.Store(false) // not started yet or ended, so it has no watches
		}
	}
}

// checkAccess cancels the watches that are no longer permitted.
func (a *streamActor) checkAccess(self actors.Self[streamMessage]) {
	if access := a.stream.access; access != nil && access.Changed() {
		a.execute(self, a.core.step(recheck{}, a.position(), a.stream.outbox.room()))
	}
}

func (c *streamCore) refusal(keys Range) string {
	if c.access == nil {
		return ""
	}
	return c.access.Refusal([]byte(keys.Key), []byte(keys.End))
}

// revoke mutes the watches that are refused now. During a progress request they stay in their groups until the
// answer, because the hub does not answer a stream without groups.
func (c *streamCore) revoke() {
	for id, w := range c.watches {
		if reason := c.refusal(w.keys); reason != "" {
			if c.revoked == nil {
				c.revoked = make(map[int64]string)
			}
			c.revoked[id] = reason
		}
	}
	if !c.progress.out {
		c.cancelRevoked(c.now.revision)
	}
}

func (c *streamCore) cancelRevoked(header proto.Revision) {
	for _, id := range sortedKeys(c.revoked) {
		c.end(c.watches[id])
		c.effects.frames = append(c.effects.frames, Frame{
			WatchID: id, HeaderRevision: header, Canceled: true, CancelReason: c.revoked[id],
		})
	}
	c.revoked = nil
}
