package watchactor

import (
	"sync"

	"troupe/proto"
)

// subscriptionBarrier makes every batch after a watch's creation follow its subscription in the hub's mailbox. So a new
// watch needs no history, and its first events are in order with those of its stream. Nobody waits while holding the
// mutex.
type subscriptionBarrier struct {
	mu sync.Mutex
	// revision is the highest of any batch or subscription so far.
	revision proto.Revision
	// subscriptions counts those sent. watched is false while the hub has no watch, and none is on its way.
	subscriptions uint64
	watched       bool
}

// admit runs before the hub is told of the revisions up to last. It reports whether the hub needs them.
func (e *subscriptionBarrier) admit(last proto.Revision) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.revision = max(e.revision, last)
	return e.watched
}

// subscribe sends a new watch to the hub. If a batch has overtaken it, it counts as created after that batch.
func (c *Client) subscribe(w *watch) {
	e := &c.entrance
	e.mu.Lock()
	defer e.mu.Unlock()
	e.revision = max(e.revision, w.created)
	e.subscriptions++
	e.watched = true
	w.created = e.revision
	w.number = e.subscriptions
	if w.start == 0 {
		w.cursor.StartAfter(int64(w.created))
	}
	c.tellHub(subscribe{watch: w})
}

// closeAfter stops the batches, unless a watch has subscribed after the one with that number.
func (e *subscriptionBarrier) closeAfter(number uint64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.watched = e.subscriptions > number
}

func (e *subscriptionBarrier) isWatched() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.watched
}
