package backupactor

import (
	"cmp"
	"slices"
	"time"

	"troupe/cmd/internal/backup/continuous"
)

// Any member may prune, so each uses the longest retention among the members with its store.
//
// Hosts that are restored or replaced without --backup-retention would soon delete all but the default's week. So
// writers also record a chosen retention in their segments, and a member that was given none takes it over.

// noteRetention takes a segment's record, if it has one.
func (c *core) noteRetention(h *continuous.Header) {
	if run := h.Segment.Run; run != nil && run.RetentionMillis != 0 {
		c.recordedRetention = run.RetentionMillis
	}
}

// retentions returns those of all members with this store.
func (c *core) retentions() []Retention {
	return append(slices.Clip(c.policy.OtherRetentions), c.ownRetention())
}

func (c *core) ownRetention() Retention { return Retention{c.cfg.Retention, c.cfg.DefaultRetention} }

// resolve returns the retention that one member's setting stands for; 0 keeps all.
func (c *core) resolve(r Retention) time.Duration {
	switch {
	case !r.Default || r.Age == 0:
		return r.Age
	case c.recordedRetention == continuous.KeepAll:
		return 0
	}
	return max(r.Age, time.Duration(c.recordedRetention)*time.Millisecond)
}

// retention is the age of the oldest moment that this member keeps; 0 keeps all.
func (c *core) retention() (longest time.Duration) {
	for _, r := range c.retentions() {
		age := c.resolve(r)
		if age == 0 {
			return 0
		}
		longest = max(longest, age)
	}
	return longest
}

// retentionRecord is continuous.RunHeader.RetentionMillis. A member without the flag stands for the earlier record, so
// only all members together can shorten that.
func (c *core) retentionRecord() (longest int64) {
	for _, r := range c.retentions() {
		millis := cmp.Or(r.Age.Milliseconds(), continuous.KeepAll)
		if r.Default {
			millis = c.recordedRetention
		}
		if millis == continuous.KeepAll {
			return millis
		}
		longest = max(longest, millis)
	}
	return longest
}

// expired takes the present age of an object, and judges it as of an earlier moment.
//
// A member that is cut off does not know that another member has since got a longer retention. So that moment is no
// later than the last one at which a quorum confirmed that the member had applied everything.
func (c *core) expired(age time.Duration, asOf time.Time) bool {
	age -= max(c.now.Sub(asOf), c.now.Sub(c.policyConfirmed))
	return c.retention() > 0 && age >= c.retention()
}
