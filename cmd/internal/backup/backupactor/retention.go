package backupactor

import (
	"cmp"
	"slices"
	"time"

	"troupe/cmd/internal/backup/continuous"
)

// Any member may prune, so each member uses the longest retention among all members that share its object store.
//
// An operator may restore or replace the hosts, and forget --backup-retention. The new members would then soon delete
// everything older than the default of one week. So the writer also records an explicitly chosen retention in its
// segments. A member without the flag uses the recorded retention if that is longer than the default.

// noteRetention stores the retention that segment h records in c.recordedRetention, if h records one.
func (c *core) noteRetention(h *continuous.Header) {
	if run := h.Segment.Run; run != nil && run.RetentionMillis != 0 {
		c.recordedRetention = run.RetentionMillis
	}
}

// retentions returns the retention settings of all members that use this object store, including this member.
func (c *core) retentions() []Retention {
	return append(slices.Clip(c.policy.OtherRetentions), c.ownRetention())
}

func (c *core) ownRetention() Retention { return Retention{c.cfg.Retention, c.cfg.DefaultRetention} }

// resolve returns the effective retention of one member's setting: a default is raised to the retention that the backup
// records. 0 means that restore points are kept forever.
func (c *core) resolve(r Retention) time.Duration {
	switch {
	case !r.Default || r.Age == 0:
		return r.Age
	case c.recordedRetention == continuous.KeepAll:
		return 0
	}
	return max(r.Age, time.Duration(c.recordedRetention)*time.Millisecond)
}

// retention returns how long this member keeps restore points, which is the longest effective retention of all members
// with this object store. 0 means forever.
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

// retentionRecord returns the retention to record in the next segment, as continuous.RunHeader.RetentionMillis. It is
// the longest setting among the members, where a member without --backup-retention counts as having the previously
// recorded value. So the recorded retention becomes shorter only if all members have the flag with a shorter value.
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

// expired reports whether an object that now has the given age had already outlived the retention at the earlier time
// asOf.
//
// A member that is cut off from the cluster would not learn that another member has been given a longer retention. So
// if the last successful quorum check (policyConfirmed) is earlier than asOf, the time of that check is used instead.
func (c *core) expired(age time.Duration, asOf time.Time) bool {
	age -= max(c.now.Sub(asOf), c.now.Sub(c.policyConfirmed))
	return c.retention() > 0 && age >= c.retention()
}
