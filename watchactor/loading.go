package watchactor

import (
	"context"
	"fmt"
	"math"

	"troupe/proto"
)

// Some events do not contain their key's previous value, but only its revision. The value must then be loaded for a
// watch with prev_kv. A small deletion request can refer to more previous values than fit into the member's memory. So
// if more than unmeasuredMax values must be loaded, their sizes are looked up first.
//
// If the values are so large that their memory has to be reserved, the group (the actor that encodes the events) does
// not load them, and leaves their revisions out of the ring (the buffer from which watches read). The history reader,
// the actor that reads from the store, then loads the values only for a stream that has reserved the memory. If a
// stream could never get that reservation, the watch is cancelled.

// unmeasuredMax is the largest number of previous values that are loaded without looking up their sizes first.
const unmeasuredMax = 4

// loadable returns the number n of leading events whose previous values can be loaded within allowed bytes. n covers
// only whole revisions, and ends with the revision at which the values reach wanted bytes. If not even the first
// revision fits, n is 0, and need is the memory for that revision. All events count as loadable if the watch has no
// prev_kv, or if at most unmeasuredMax values have to be loaded.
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

// loadedBytes returns the memory that a value of the given size takes while it is encoded into a run. A small value
// counts twice, because the encoder copies it.
func loadedBytes(size int) int {
	if size < spliceBytesMin {
		return 2 * size
	}
	return size
}

// mayLoad reports whether the previous values of a batch are small enough for a group to load without a reservation.
func (c *Client) mayLoad(events []proto.Event, as variant) bool {
	n, _ := loadable(c.cfg.History, events, as, math.MaxInt, c.unreservedBytes())
	return n == len(events)
}

// reserveForRevision handles a revision that is too large for the memory that the stream has reserved for a watch's
// read of history. If the stream could get the memory, the watch's next read of history waits for a reservation of that
// size. Otherwise reserveForRevision cancels the watch as if the revision were compacted. The client can then list the
// keys again, and watch from the next revision.
func (s *Stream) reserveForRevision(p *pull, w *watch, large *piece) {
	// The watch may have ended while couldReserve had released the mutex. The next step then drops it from the queue.
	if s.couldReserve(p, large.need) || s.watches[w.id] != w {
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

// couldReserve reports whether the stream could ever reserve that many bytes. Credit.CouldReserve may block, so
// couldReserve releases the stream's mutex during the call. Otherwise the actors that take this mutex would block too.
func (s *Stream) couldReserve(p *pull, bytes int) bool {
	s.mu.Unlock()
	defer s.mu.Lock()
	p.release(context.Background(), p.credit) // a stream must hold no reservation while it waits
	return p.credit == nil || p.credit.CouldReserve(bytes)
}
