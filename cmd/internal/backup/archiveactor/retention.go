package archiveactor

import (
	"cmp"
	"time"

	"troupe/cmd/internal/backup/archive"
)

// Any member may prune. One whose host was replaced without --backup-retention would soon delete all but the default's
// week. So writers record a chosen retention in their segments, and a member that was given none takes it over.

// noteRetention takes a segment's record, if it has one.
func (c *core) noteRetention(h *archive.Header) {
	if run := h.Segment.Run; run != nil && run.RetentionMillis != 0 {
		c.recordedRetention = run.RetentionMillis
	}
}

// retention is the age of the oldest moment that this member keeps; 0 keeps all.
func (c *core) retention() time.Duration {
	switch {
	case !c.cfg.DefaultRetention || c.cfg.Retention == 0:
		return c.cfg.Retention
	case c.recordedRetention == archive.KeepAll:
		return 0
	}
	return max(c.cfg.Retention, time.Duration(c.recordedRetention)*time.Millisecond)
}

// retentionRecord is archive.RunHeader.RetentionMillis.
func (c *core) retentionRecord() int64 {
	if c.cfg.DefaultRetention {
		return c.recordedRetention
	}
	return cmp.Or(c.cfg.Retention.Milliseconds(), archive.KeepAll)
}

func (c *core) expired(age time.Duration) bool { return c.retention() > 0 && age >= c.retention() }
