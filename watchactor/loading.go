package watchactor

import (
	"context"
	"fmt"
	"math"

	"troupe/proto"
)

// An event names its previous value, and a deletion of few bytes can name more of them than the member has memory. So
// their size is measured before they are loaded. A group leaves what needs a reservation to the history reader,
// which loads it only for a stream that has reserved the memory. A watch that could never get it is cancelled.

// unmeasuredMax is how many previous values are loaded without a look at their size.
const unmeasuredMax = 4

// loadable returns how many of the events, in whole revisions, can get their previous values within allowed bytes. It
// stops at the revision that reaches wanted. If not even the first revision fits, need is what that takes.
func loadable(history Revisions, events []proto.Event, as variant, wanted, allowed int) (n, need int) {
	if as&variantPrevious == 0 || !lacksMany(events) {
		return len(events), 0
	}
	history.Prefetch(missingPrevious(events))
	for i := range events {
		e := &events[i]
		if e.PreviousKeyValue == nil && e.Previous != (proto.Version{}) && as.passes(e) {
			need += loadedBytes(history.ValueSize(e.Previous))
		}
		if i+1 < len(events) && events[i+1].Version.Main == e.Version.Main {
			continue
		}
		if need > allowed {
			break
		}
		if n = i + 1; need >= wanted {
			break
		}
	}
	return n, need
}

func lacksMany(events []proto.Event) bool {
	missing := 0
	for range missingPrevious(events) {
		if missing++; missing > unmeasuredMax {
			return true
		}
	}
	return false
}

// loadedBytes is the memory that a value takes on its way into a run. A small one is copied.
func loadedBytes(size int) int {
	if size < spliceBytesMin {
		return 2 * size
	}
	return size
}

// mayLoad reports whether a group may load the previous values of a batch.
func (c *Client) mayLoad(events []proto.Event, as variant) bool {
	n, _ := loadable(c.cfg.History, events, as, math.MaxInt, c.unreservedBytes())
	return n == len(events)
}

// reserveForRevision makes a watch's next read wait for the memory of a large revision, or cancels the watch. To its
// client that revision is as good as compacted: it can read the keys again, and watch from the next.
func (s *Stream) reserveForRevision(p *pull, w *watch, large *piece) {
	if s.couldReserve(p, large.need) || s.watches[w.id] != w { // the next step drops a watch that has ended
		s.catchup.need = large.need
		s.catchup.turn = true
		return
	}
	s.client.cfg.Log.Warn().Str("range", w.keys.name()).Int64("revision", int64(large.through)).Int("bytes", large.need).
		Msg("the events of a revision do not fit into memory; a watch that needs them is cancelled")
	s.remove(w)
	s.reportCompacted(w.id, large.through+1)
	s.control[len(s.control)-1].CancelReason = fmt.Sprintf(
		"etcdserver: the events of revision %d do not fit into this member's memory", large.through)
}

// couldReserve releases the stream's mutex while the credit decides, because no actor may wait for that.
func (s *Stream) couldReserve(p *pull, bytes int) bool {
	s.mu.Unlock()
	defer s.mu.Lock()
	p.release(context.Background(), p.credit) // whoever waits must hold nothing
	return p.credit == nil || p.credit.CouldReserve(bytes)
}
