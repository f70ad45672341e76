package backupactor

import (
	"errors"

	"troupe/actors"
	"troupe/cmd/internal/backup/continuous"
)

var (
	errOtherKeys = errors.New("the member that writes the backup is not known to have this member's keys")
	errBusy      = errors.New("too many requests wait for a base already")
)

// requests counts the calls of Client.TakeBase. One base backup serves all calls that arrived before it began.
type requests struct{ received, answered uint64 }

func (r requests) waiting() bool { return r.received > r.answered }

func (c *core) onBaseRequested() {
	c.requests.received++
	if c.stop != notStopping {
		c.respond(c.requests.received, nil, actors.ErrStopped)
		return
	}
	c.beginRound()
}

// refuseRequests runs after each round (one cycle of uploading or following segments), and fails the waiting
// Client.TakeBase calls if no base backup is possible. That is the case if the round has failed, or if the chain's
// writer uses other encryption keys than this member. Other keys do not count if that writer has stopped, or if the
// difference is temporary (see awaitsWriterKeys).
func (c *core) refuseRequests() {
	switch {
	case c.last.err != nil:
		c.respond(c.requests.received, nil, c.last.err)
	case c.state == standby && !c.last.head.Segment.Final && !c.hasOwnKeys(c.last.head) &&
		!c.awaitsWriterKeys(c.last.head):
		c.respond(c.requests.received, nil, errOtherKeys)
	}
}

func (c *core) respond(through uint64, base *continuous.Header, err error) {
	if through > c.requests.answered {
		c.emit(baseResponse{int(through - c.requests.answered), base, err})
		c.requests.answered = through
	}
}
