package caretaker

import (
	"context"
	"slices"
	"time"

	"troupe/actors"
	"troupe/proto"
)

// RetentionFile is the file that keeps the ages of revisions across restarts, for automatic compaction by time. The
// caretaker's jobs call its methods, one call at a time.
type RetentionFile interface {
	// Read returns the file's content. If the file does not exist, Read returns no content and no error.
	Read() ([]byte, error)
	// Write overwrites the beginning of the file.
	Write(content []byte) error
}

// marksStored is the result of a job that has read or written the RetentionFile. The field marks is valid even if err
// is not nil.
type marksStored struct {
	marks marks
	err   error
}

func (marksStored) careMessage() {}

// markJobs is the state of the jobs that read and write the RetentionFile.
type markJobs struct {
	// startRevision is the store's revision at the member's start, before any client could write.
	startRevision proto.Revision
	idle          bool // a RetentionFile is in use, and no job is reading or writing it
	due           time.Duration
	failing       bool
}

// loadMarks starts a job that reads the marks (revisions with their ages) that were saved before the member's restart.
// The job keeps only the marks that match the database.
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

// saveMarks starts a job that adds a mark for the current revision and writes the RetentionFile. It does nothing until
// the next write is due.
func (c *caretaker) saveMarks(self actors.Self[careMessage]) {
	revision := c.store.State().Revision
	now := c.now(self) // read after the revision, so that the revision never seems older than it is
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
			// The caretaker is stopping, and the data directory may already have another owner, so do not write.
			return marksStored{list, ctx.Err()}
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
