package backupactor

import (
	"cmp"
	"fmt"
	"strings"
	"time"
)

// publish recomputes the backup's status, and emits it if it has changed.
//
// If the member has left its chain because the chain cannot be continued, for example after the WAL has dropped the
// next entries, it stops checking that chain, so the status has Restorable false. The status still reports the old
// chain's newest restore point, whose age keeps growing.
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
			newest, s.asOf = p.confirmed, p.confirmed.Time // no entry was committed after the head
		}
		// A standby may find a base backup before it has read the segments that lead up to it. Report the base backup's
		// revision then, because this member's keys may decrypt no earlier base backup from which to restore the last segment
		// that it has read.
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

// forgetRestorable makes the next status drop the newest restore point that has been reported so far.
func (c *core) forgetRestorable() { c.newestIn = chainRef{} }
