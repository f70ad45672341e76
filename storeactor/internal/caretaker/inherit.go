package caretaker

import (
	"context"
	"time"

	"troupe/actors"
	"troupe/proto"
)

// A member that has just started has no records of when revisions were reached, so it asks its peers for their records.
// Keeping the records in a file would not work, because the monotonic clock restarts at each boot, and the wall clock
// may jump at a boot. A peer sends ages instead of times, and ages depend on neither of this member's clocks.
//
// The member asks every peer, because a peer may run etcd, or may have just restarted too.
const (
	inheritAttemptsMax = 5
	inheritPause       = 2 * time.Second
)

type (
	// askForTimes makes the caretaker request a peer's revision times. InheritTimes sends it, and a timer sends it again
	// after a failed attempt.
	askForTimes struct {
		peer     proto.MemberID
		failures int
	}
	// timesAnswered is the result of the job that askForTimes has started.
	timesAnswered struct {
		question        askForTimes
		notes           []*proto.RevisionNote
		asked, answered instant
		err             error
	}
)

func (askForTimes) careMessage()   {}
func (timesAnswered) careMessage() {}

// InheritTimes makes the caretaker fetch a peer's revision times, and add those that precede this member's own first
// record. It does not wait for the result. CareConfig.PeerTimes must be set.
func (c *Caretaker) InheritTimes(peer proto.MemberID) {
	// If the message is dropped, the times of revisions are only less precise.
	_ = c.ref.Tell(actors.Normal, askForTimes{peer: peer})
}

func (c *caretaker) askForTimes(self actors.Self[careMessage], m askForTimes) {
	ask := c.cfg.PeerTimes
	now := c.times.now
	self.Go(actors.Job[careMessage]{Name: "ask for times", Run: func(ctx context.Context) careMessage {
		asked := now()
		notes, err := ask(ctx, m.peer)
		return timesAnswered{question: m, notes: notes, asked: asked, answered: now(), err: err}
	}})
}

func (c *caretaker) takeTimes(self actors.Self[careMessage], m timesAnswered) {
	if m.err == nil {
		c.times.line.inherit(m.notes, m.asked, m.answered)
		c.times.publish()
		return
	}
	c.cfg.Logger.Debug().Err(m.err).Stringer("remote-peer-id", m.question.peer).
		Msg("failed to get a peer's notes of times")
	m.question.failures++
	if m.question.failures < inheritAttemptsMax {
		self.After(inheritPause, m.question)
	}
}
