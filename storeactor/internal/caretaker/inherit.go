package caretaker

import (
	"context"
	"time"

	"troupe/actors"
	"troupe/proto"
)

// A member that starts has no notes of times. A file could not keep them: the monotonic clock begins anew at a boot,
// and the wall clock may step then. So the member asks its peers, whose ages depend on neither.
//
// It asks each of them, because one may run etcd, or have just restarted itself.
const (
	inheritAttemptsMax = 5
	inheritPause       = 2 * time.Second
)

type (
	// askForTimes is sent by InheritTimes, and by the timer after a failed attempt.
	askForTimes struct {
		peer     proto.MemberID
		failures int
	}
	// timesAnswered ends the job that askForTimes began.
	timesAnswered struct {
		question        askForTimes
		notes           []*proto.RevisionNote
		asked, answered instant
		err             error
	}
)

func (askForTimes) careMessage()   {}
func (timesAnswered) careMessage() {}

// InheritTimes adds a peer's notes from before this member's first. It does not wait, and needs CareConfig.PeerTimes.
func (c *Caretaker) InheritTimes(peer proto.MemberID) {
	_ = c.ref.Tell(actors.Normal, askForTimes{peer: peer}) // without it, times are only less exact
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
