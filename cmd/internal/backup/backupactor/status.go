package backupactor

import (
	"cmp"
	"fmt"
	"strings"
	"time"
)

// publish updates the status. After a gap the member no longer checks the chain that it has left, so it does not call
// that restorable. The newest moment stays, and its age goes on growing.
func (c *core) publish() {
	s, keysErr := c.status, c.keysError()
	if keysErr != nil && !c.keysDiffer {
		c.emit(note{kind: noteKeysDiffer, err: keysErr})
	}
	c.keysDiffer, s.Writer, s.Failing, s.Cause, s.Reason = keysErr != nil, c.state == writing, false, "", ""
	if err := cmp.Or(c.last.err, keysErr, c.schedule.err, c.schedule.latest); err != nil {
		s.Failing, s.Cause, s.Reason = true, causeOf(err), fmt.Sprintf("%.1000s", err)
	}
	s.KeysInForce, s.retention = strings.Join(c.keys.ids, " "), c.retention()
	s.Incomplete = len(c.past.vanished) > 0
	s.checked, s.otherChains = c.schedule.checked, c.otherChains.chains
	switch head := c.last.head; {
	case head != nil && c.readable(c.schedule.base, head):
		c.newestIn, s.Restorable, s.asOf = refOf(head), c.schedule.latest == nil, c.last.headTime
		newest, p := head.Segment.End, c.times.present()
		if c.last.err == nil && p.confirmed.Index == head.Segment.Last && p.confirmed.Time.After(s.asOf) {
			newest, s.asOf = p.confirmed, p.confirmed.Time // nothing has changed since
		}
		// A standby may find a base before the segments that lead to it. The head may then have no base that opens.
		if at := c.schedule.base.Base.At; at.Index > newest.Index {
			newest = at
		}
		s.Revision = int64(newest.Revision)
	case c.newestIn == chainRef{} || head != nil && c.newestIn == refOf(head):
		c.newestIn, s.Restorable, s.Revision, s.asOf = chainRef{}, false, 0, time.Time{}
	default:
		s.Restorable = false
	}
	if s != c.status {
		c.status = s
		c.emit(publish{s})
	}
}

// forgetRestorable withdraws the newest moment from the next status.
func (c *core) forgetRestorable() { c.newestIn = chainRef{} }
