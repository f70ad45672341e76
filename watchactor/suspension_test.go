package watchactor

import (
	"context"
	"testing"
	"time"

	"troupe/actors/actorstest"
)

// suspendKey suspends the watches whose key begins with a letter.
type suspendKey struct {
	letter  byte // 0: none
	changed bool
}

func (a *suspendKey) denies(key string) bool { return key[0] == a.letter }

func (*suspendKey) Admit(context.Context, []byte, []byte) string { return "" }

func (a *suspendKey) Changed() bool {
	changed := a.changed
	a.changed = false
	return changed
}

func (a *suspendKey) Refusal(key, _ []byte) string {
	if a.denies(string(key)) {
		return "denied"
	}
	return ""
}

func (a *suspendKey) Recheck(key, _ []byte) AccessDecision {
	if a.denies(string(key)) {
		return Suspended
	}
	return Permitted
}

// changeAccess revokes or grants a permission of a simulated client. Idle streams do not always hear of it.
func (w *world) changeAccess(c *tester) {
	*c.access = suspendKey{changed: true}
	if w.random.IntN(3) > 0 {
		c.access.letter = w.key()[0]
		c.denied[c.access.letter] = true
	}
	if w.random.IntN(2) == 0 {
		w.client.AccessChanged()
	}
	if w.random.IntN(3) == 0 { // progress is reported only to a client that has caught up
		w.write()
		w.askProgress(c)
		for range 30 {
			w.tellHub()
			w.step.Run(100_000)
			w.clock.Advance(catchupRetryDelay)
			c.read()
		}
	}
	if w.random.IntN(8) == 0 {
		w.step.Run(100_000)
		w.wait(suspensionMax)
	}
}

// rightlyDenied reports whether a frame ends a watch that has lacked its permission.
func (c *tester) rightlyDenied(f *Frame, watch *tested) bool {
	return f.CancelReason == "denied" && c.denied[watch.keys.Key[0]]
}

func TestSuspension_HoldsEventsAndProgressUntilItEnds(t *testing.T) {
	f := newAccessFixture(t)
	access := new(suspendKey)
	f.stream.access = access
	clock := f.client.sys.Clock().(*actorstest.ManualClock)
	deny := func(letter byte) {
		*access = suspendKey{letter, true}
		f.client.AccessChanged()
	}
	wantEvent := func(frames []Frame, count int, id int64) {
		t.Helper()
		if len(frames) != count || frames[0].WatchID != id || frames[0].events != 1 {
			t.Fatalf("got %+v, want %d frames, the first with an event of watch %d", frames, count, id)
		}
	}
	watchKey(t, f.stream, "a")
	watchKey(t, f.stream, "b")
	f.frames()

	deny('a')
	f.client.Publish(f.model.batch([]op{put("a", "v"), put("b", "v")}))
	f.askProgress()
	wantEvent(f.frames(), 1, 1)
	clock.Advance(suspensionMax - time.Second)
	deny(0)
	wantEvent(f.frames(), 2, 0)

	// Neither the first suspension's timer nor another change moves the end of the second.
	deny('a')
	f.askProgress()
	for range suspensionMax / time.Second {
		f.expect()
		deny('a')
		clock.Advance(time.Second)
	}
	f.expect(`id=0 rev=2 canceled compact=0 reason="denied"`, "id=-1 rev=2")
}
