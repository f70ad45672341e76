package caretaker

import (
	"sync/atomic"
	"time"

	"troupe/actors"
	"troupe/proto"
)

// timeRecorder records the cluster's current revision every second, because neither the raft log nor the database
// contains the time of a change. Every member records, because users ask for times after an outage, in which the leader
// may have died.
//
// Recording the local store's revision would give wrong times. Suppose that m1 is frozen at revision 10, that m2 and m3
// write revision 11, and that m1 resumes a minute later. If m1 then recorded revision 10 as current, revision 11 would
// seem a minute younger than it is. The same would happen on a member that is partitioned, or has unapplied entries.
//
// So each record comes from a linearizable read. The recorder reads the clock, gets a read index from a quorum, waits
// until the store has applied that index, reads the store's revision, and reads the clock again. A delay at any step
// only moves the two clock readings further apart, which makes the record less precise but not wrong.
type timeRecorder struct {
	clock actors.Clock
	began time.Time
	// published is a copy of the field line, which request handlers may read.
	published atomic.Pointer[timeline]

	line timeline
	// step, asked and index describe the latest linearizable read: how far it has come, when it began, and its read index.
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

// indexConfirmed is the result of CareConfig.ReadIndex. The raft actor sends it. On the only voter of a cluster, the
// caretaker sends it to itself during that call.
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

// RevisionTimes returns the ages of revisions that the caretaker has recorded itself or has fetched from peers. It does
// not block.
func (c *Caretaker) RevisionTimes() []*proto.RevisionNote {
	line := c.times.published.Load()
	return line.ages(c.times.now())
}

// noteTime finishes a linearizable read that was waiting for the store to apply its index, and begins the next read if
// that is due.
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
