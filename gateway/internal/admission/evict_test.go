package admission

import (
	"testing"
	"time"

	"troupe/gateway/conn"
)

func TestEviction(t *testing.T) {
	// The client has not read so much of a pool of 1 GiB. A second response of that size must wait.
	const size = 600 * mib
	const never = 0
	type action func(w *world, unread *Reservation)
	nothing := func(*world, *Reservation) {}
	another := func(w *world, _ *Reservation) { w.respond(w.open(), Watch, size) }
	leaving := func(bytes int64) action {
		return func(w *world, r *Reservation) {
			w.hold(w.local, size)
			r.Shrink(size - bytes)
			another(w, r)
		}
	}
	for name, c := range map[string]struct {
		once, always action
		after        time.Duration
	}{
		"nobody waits":  {nothing, nothing, never},
		"another waits": {another, nothing, stallMax},
		"another waits between checks": {nothing, func(w *world, _ *Reservation) {
			w.step(cancelled{w.respond(w.open(), Watch, size)})
		}, stallMax},
		"only itself waits": {func(w *world, r *Reservation) { w.respond(r.session, Watch, size) }, nothing, stallMax},
		"requests are refused": {nothing, func(w *world, _ *Reservation) {
			admits(w.local, size)
			w.settle()
		}, stallMax},
		"a request was refused before it had stalled": {func(w *world, _ *Reservation) { admits(w.local, size) }, nothing,
			never},
		"the capacity has fallen":    {func(w *world, _ *Reservation) { w.setCapacity(size / 2) }, nothing, stallMax},
		"holds too little to matter": {leaving(gib / headroomDivisor * 9 / 10), nothing, never},
		"holds enough to matter":     {leaving(gib / headroomDivisor * 11 / 10), nothing, stallMax},
		"reads slowly":               {another, func(_ *world, r *Reservation) { r.Progress() }, never},
		"is frozen": {another, func(w *world, _ *Reservation) { w.output = conn.Output{Delivered: mib, Queued: mib} },
			stallMax},
		"reads many streams over a slow link": {another, func(w *world, _ *Reservation) {
			w.output = conn.Output{Delivered: w.output.Delivered + readStep/2, Queued: backlogMin}
		}, never},
		"reads small responses": {another, func(w *world, _ *Reservation) { w.output.Delivered += readStep }, stallMax},
		"goes on writing": {nothing, func(w *world, r *Reservation) {
			w.hold(r.session, size).reservation.Progress() // the window of a new stream takes the first bytes
		}, stallMax},
		"reads other streams": {another, func(w *world, r *Reservation) {
			w.output = conn.Output{Delivered: w.output.Delivered + mib, Queued: mib - w.output.Queued} // in bursts
			w.release(w.respond(r.session, Watch, 3*kib))
		}, stallMax},
		"waits for the server": {another, func(_ *world, r *Reservation) { delete(r.session.unsent, r) }, never},
	} {
		w := newWorld(gib)
		unread := w.respond(w.open(), Response, size).reservation
		c.once(w, unread)
		var after time.Duration
		for passed := time.Duration(0); passed < 10*stallMax; passed += checkInterval {
			c.always(w, unread)
			if w.pass(checkInterval); after == 0 && len(w.evicted) > 0 {
				after = passed
			}
		}
		if after != c.after || after > 0 && (len(w.evicted) != 1 || w.evicted[0].session != unread.session) {
			t.Errorf("%s: %d evicted after %v, want after %v", name, len(w.evicted), after, c.after)
		}
	}
}

func TestEviction_AClientThatHasLongStalledGoesAtTheFirstCheckOfAShortage(t *testing.T) {
	w := newWorld(gib)
	stalled := w.open()
	w.respond(stalled, Response, 600*mib)
	w.pass(2 * stallMax)
	next := w.respond(w.open(), Response, 600*mib)
	if w.pass(checkInterval); len(w.evicted) != 1 || w.evicted[0].session != stalled {
		t.Fatalf("evicted %v", w.evicted)
	}
	if w.close(stalled); !w.granted(next.reply) {
		t.Error("the one that waited did not get the memory")
	}
}

func TestEviction_ManySmallHoldersMakeWayButNotAllOfThem(t *testing.T) {
	w, holders := newWorld(64*mib), 0
	for w.granted(w.respond(w.open(), Watch, 60*kib).reply) {
		holders++
	}
	large := w.respond(w.open(), Watch, gib)
	w.pass(stallMax + checkInterval)
	for _, e := range w.evicted {
		w.close(e.session)
	}
	if !w.granted(large.reply) || len(w.evicted) == holders {
		t.Errorf("%d of %d were evicted; the large response is granted: %t", len(w.evicted), holders, w.granted(large.reply))
	}
}

func TestEviction_SparesWatchersThatShareOneEvent(t *testing.T) {
	w, event := newWorld(64*mib), Part{First: new(byte), Bytes: mib}
	for range 100 {
		w.respond(w.open(), Watch, mib).reservation.Share([]Part{event})
	}
	for range 2 * stallMax / checkInterval {
		fill(w.local, &w.Limits.Requests)
		w.settle()
		w.pass(checkInterval)
	}
	if len(w.evicted) > 0 {
		t.Errorf("%d were evicted, which frees next to nothing", len(w.evicted))
	}
}
