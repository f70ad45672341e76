package history

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// live reports whether the watch has asked for no history.
func (w *watch) live() bool { return w.start() > w.deliveries[0].response.Header.GetRevision() }

// joinedAt returns when a live watch first got several revisions at once, as only a client that is far behind does.
func (w *watch) joinedAt() time.Duration {
	for _, d := range w.deliveries {
		if events := d.response.Events; w.live() && len(events) > 0 && events[0].Kv.GetModRevision() != d.through() {
			return d.at
		}
	}
	return never
}

// checkWatchOrder requires that no event overtakes one of a live watch of its stream.
func (c *checker) checkWatchOrder() {
	streams := map[*recordedStream][]*watch{}
	for _, w := range c.watches {
		streams[w.stream] = append(streams[w.stream], w)
	}
	for _, w := range c.watches {
		if all := streams[w.stream]; len(all) > 1 && all[0] == w {
			c.checkStreamOrder(all)
		}
	}
}

// checkStreamOrder reports only a stream's first fault.
func (c *checker) checkStreamOrder(watches []*watch) {
	var deliveries []*delivery
	behindAt := never
	for _, w := range watches {
		deliveries = append(deliveries, w.deliveries...)
		behindAt = min(behindAt, w.joinedAt())
	}
	deliveries = slices.DeleteFunc(deliveries, func(d *delivery) bool {
		return len(d.response.Events) == 0 || d.at >= behindAt
	})
	slices.SortStableFunc(deliveries, func(a, b *delivery) int { return cmp.Compare(a.at, b.at) })
	var newest *delivery
	for _, d := range deliveries {
		if newest == nil || d.through() >= newest.through() {
			newest = d
			continue
		}
		// After a snapshot, live watches read history too.
		if d.watch.live() && c.covering(Calm, "", d.watch.deliveries[0].at, d.at) != nil {
			c.report(WatchOrder, fmt.Sprintf("revision %d came before %d", newest.through(), d.through()), newest, d)
			return
		}
	}
}
