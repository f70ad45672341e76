package caretaker

import (
	"context"
	"slices"
	"time"

	"troupe/actors"
	"troupe/proto"
)

// RetentionFile keeps the ages of revisions across restarts. Jobs call its methods, one at a time.
type RetentionFile interface {
	// Read returns nothing for a file that does not exist.
	Read() ([]byte, error)
	// Write overwrites the beginning of the file.
	Write(content []byte) error
}

// marksStored is the report of a job that has read or written the file. The marks are valid also with an error.
type marksStored struct {
	marks marks
	err   error
}

func (marksStored) careMessage() {}

// markJobs is the state of those jobs.
type markJobs struct {
	// startRevision is the store's revision before any client could write.
	startRevision proto.Revision
	idle          bool // the file is in use, and no job runs
	due           time.Duration
	failing       bool
}

// loadMarks reads the marks of earlier runs, and keeps those that fit the database.
func (c *caretaker) loadMarks(self actors.Self[careMessage]) {
	file := c.cfg.RetentionFile
	if file == nil || c.cfg.Retention.Period <= 0 {
		return
	}
	store := c.store
	start := c.marking.startRevision
	stale := func(m mark) bool {
		checksum, found := store.Checksum(m.revision)
		return m.revision > start || !found || checksum != m.checksum
	}
	self.Go(actors.Job[careMessage]{Name: "read retention", Run: func(context.Context) careMessage {
		content, err := file.Read()
		if err != nil {
			return marksStored{err: err}
		}
		list, err := decodeMarks(content)
		return marksStored{slices.DeleteFunc(list, stale), err}
	}})
}

// saveMarks marks the current revision and writes the file, when that is due.
func (c *caretaker) saveMarks(self actors.Self[careMessage]) {
	revision := c.store.State().Revision
	now := c.now(self) // after the revision, so that the mark is not too old
	if !c.marking.idle || now < c.marking.due {
		return
	}
	c.marking.idle = false
	c.marking.due = now + min(max(c.compactor.interval, marksPauseMin), marksPauseMax)
	cfg := c.cfg
	store := c.store
	list := slices.Clone(c.compactor.marks)
	self.Go(actors.Job[careMessage]{Name: "write retention", Run: func(ctx context.Context) careMessage {
		if checksum, found := store.Checksum(revision); found {
			list = list.with(mark{revision, checksum, now}, cfg.Retention.Period)
		}
		if ctx.Err() != nil {
			return marksStored{list, ctx.Err()} // the data directory may be somebody else's by now
		}
		return marksStored{list, cfg.RetentionFile.Write(list.encode(now))}
	}})
}

func (c *caretaker) takeMarks(m marksStored) {
	if m.err != nil && !c.marking.failing {
		c.cfg.Logger.Warn().Err(m.err).
			Msg("failed to use the retention file; after a restart, automatic compaction may wait a whole retention")
	}
	c.marking.failing = m.err != nil
	c.marking.idle = true
	c.compactor.marks = m.marks
}
