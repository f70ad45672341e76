package caretaker

import (
	"sync/atomic"
	"time"

	"troupe/actors"
	"troupe/proto"
)

// timeRecorder notes each second which revision the cluster has, because neither the log nor the database holds times.
//
// Every member does so, since people ask for times after an outage, in which the leader may have died.
//
// The store's revision alone would give wrong times. Say that m1 is frozen at revision 10, the others write revision
// 11, and m1 wakes a minute later. If it noted revision 10 now, revision 11 would seem a minute younger than it is. The
// same goes for a member that is cut off, or has unapplied entries.
//
// So each note is a linearizable read: take the time, get a read index from a quorum, wait until the store has applied
// it, take the revision, and take the time again. A delay at any step only moves the two times further apart.
type timeRecorder struct {
	clock actors.Clock
	began time.Time
	// published is a copy of line for request handlers.
	published atomic.Pointer[timeline]

	line timeline
	// step, asked and index describe the latest read.
	step  readStep
	asked instant
	index proto.Index
}

type readStep int

const (
	readIdle readStep = iota
	readAwaitsIndex
	readAwaitsApply
)

// indexConfirmed answers CareConfig.ReadIndex. Told in raft's turn, or in the caretaker's own on a sole voter.
type indexConfirmed struct {
	index proto.Index
	err   error
}

func (indexConfirmed) careMessage() {}

func newTimeRecorder(clock actors.Clock) *timeRecorder {
	r := &timeRecorder{clock: clock, began: clock.Now()}
	r.publish()
	return r
}

func (r *timeRecorder) now() instant { return instantOf(r.clock.Now(), r.began) }

func (r *timeRecorder) publish() {
	line := r.line
	r.published.Store(&line)
}

// RevisionTimes returns what the caretaker has noted or inherited. It does not wait.
func (c *Caretaker) RevisionTimes() []*proto.RevisionNote {
	line := c.times.published.Load()
	return line.ages(c.times.now())
}

// noteTime ends a read that had to wait for the store, and begins the next one if it is due.
func (c *caretaker) noteTime(self actors.Self[careMessage]) {
	if c.cfg.ReadIndex == nil {
		return
	}
	c.finishTimeRead()
	r := c.times
	now := r.now()
	r.line.checkClocks(now)
	r.publish()
	if r.step != readIdle || now.monotonic-r.asked.monotonic < CareInterval {
		return
	}
	r.asked = now
	ref := self.Ref()
	err := c.cfg.ReadIndex(actors.ReplyTo(func(index proto.Index, err error) {
		_ = ref.Tell(actors.Control, indexConfirmed{index, err})
	}))
	if err == nil {
		r.step = readAwaitsIndex
	}
}

func (c *caretaker) confirmed(m indexConfirmed) {
	if m.err != nil {
		c.times.step = readIdle
		return
	}
	c.times.step = readAwaitsApply
	c.times.index = m.index
	c.finishTimeRead()
}

func (c *caretaker) finishTimeRead() {
	r := c.times
	state := c.store.State()
	if r.step != readAwaitsApply || state.Applied < r.index {
		return
	}
	r.step = readIdle
	r.line.add(state.Revision, r.asked, r.now())
	r.publish()
}
