package watchactor

import (
	"sync"

	"troupe/proto"
)

// subscriptionBarrier orders new watches against the store's batches of events. In the mailbox of the hub, the actor
// that routes those events, every batch with a revision after a watch's creation follows that watch's subscription. So
// a new watch that asks for no past revision does not have to read history, and its first events are in order with the
// events of the stream's other watches. Nobody blocks while holding the mutex.
type subscriptionBarrier struct {
	mu sync.Mutex
	// revision is the highest revision of any batch or subscription so far.
	revision proto.Revision
	// subscriptions counts the subscriptions that were sent to the hub. watched is false while the hub has no watch, and
	// no subscription is on its way there.
	subscriptions uint64
	watched       bool
}

// admit must be called before the hub is sent the revisions up to last. It returns false if nobody is watching, so that
// the hub does not need them.
func (e *subscriptionBarrier) admit(last proto.Revision) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.revision = max(e.revision, last)
	return e.watched
}

// subscribe sends a new watch's subscription to the hub, the actor that routes the store's events. If the store has
// meanwhile published events with a later revision than w.created, the watch counts as created at that later revision.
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

// closeAfter stops the store's batches of events from being sent to the hub, the actor that routes them. The hub calls
// closeAfter when it has no watch left. number is the sequence number of the newest subscription that the hub has seen.
// If a later subscription is on its way, the batches continue.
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
