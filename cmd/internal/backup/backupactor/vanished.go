package backupactor

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"troupe/cmd/internal/backup/continuous"
	"troupe/proto"
)

// This file detects restore points that have vanished from the object store.
//
// An object store that was emptied, or whose volume is not mounted, looks like a new one. The members begin a new chain
// there, and soon the latest state can be restored again, but last week's restore points are gone. Some of them are
// also gone if somebody deletes old objects.
//
// So each member remembers which entries it has seen to be restorable. While some of those are missing, the member
// reports the backup as incomplete, and keeps writing. As long as the member uses the same backup for the same cluster,
// the report ends in three cases:
//
//   - The missing entries are restorable again.
//   - The retention would have deleted them by now.
//   - An operator accepts the loss by requesting a base backup. That base backup has Requested set, so the other
//     members end their reports too.
//
// The writer also records the loss in its segments, so that `troupectl backup verify` fails too.
//
// A gap between two chains does not count as a loss, because the entries in the gap were never restorable.

// stretch is a range of consecutive raft entries, from First to Last inclusive.
type stretch struct {
	First proto.Index `json:"first"`
	Last  proto.Index `json:"last"`
	// Until is the time of the stretch's last restore point.
	Until time.Time `json:"until"`
}

// memory is a member's record of what it has seen to be restorable in the backup. It is saved in Config.MemoryFile.
type memory struct {
	// Backup names the cluster and the object store that the record is about. If the member is started with another
	// --backup-url, the record is ignored.
	Backup string `json:"archive"`
	// Server is the host of the S3 endpoint, which distinguishes buckets with the same name. Files written by 0.13.0 lack
	// the field, and match any server.
	Server string `json:"server,omitempty"`
	// Restorable lists the entries that the member has seen to be restorable, in ascending order. It includes entries that
	// have vanished since.
	Restorable []stretch `json:"restorable"`
	// Retention is the shortest retention that was in force at the last check. A member may have pruned by it since.
	Retention time.Duration `json:"retention_ns"`
	// Accepted is the restore point of the last base backup that an operator has requested.
	Accepted continuous.RestorePoint `json:"accepted"`
}

// past holds the member's record of restorable entries, and the result of comparing it with the object store.
type past struct {
	memory
	vanished []stretch
	// uncheckedSince is when the member read a segment in which another member had recorded a loss, which means that
	// restore points have vanished from the backup. It is zero if there is no such segment, or once the member has listed
	// its chains to check for that loss itself.
	uncheckedSince time.Time
	// saving is set while a saveMemory job runs. unsaved is set if the memory has changed since that job began.
	saving, unsaved bool
}

// chainsToList returns the chains that the next check must list in full, or nil if no full listing is due. Full
// listings are periodic, and detect a loss: restore points that have vanished from the backup. A listing is due at once
// after a base backup, because a loss may have been the reason for that base backup. It is also due at once if another
// member has recorded a loss that this member has not checked.
func (c *core) chainsToList() []chainRef {
	if c.maintenance.base == nil && c.past.uncheckedSince.IsZero() && c.now.Before(c.schedule.nextListing) {
		return nil
	}
	return c.maintenance.joined
}

// comparePast updates c.past from a successful check of the member's chain. It works out which remembered entries have
// vanished, and remembers the entries that are restorable at present.
func (c *core) comparePast(m chainChecked) {
	p, before := &c.past, len(c.past.vanished)
	c.maintenance.fail("list the chains", m.listing.err)
	spans := slices.Concat(m.listing.spans, m.chain.Spans)
	if base := lastRequested(spans, m.chain.Bases); base.After(p.Accepted) {
		p.Accepted = base
		p.Restorable = nil
		p.vanished = nil
		c.schedule.nextListing = time.Time{}
	}
	if m.listing.complete {
		c.schedule.nextListing = c.now.Add(listingPause(m.listing.spans))
		p.vanished = p.Restorable
		p.Restorable = nil
		if !c.maintenance.listed.Before(p.uncheckedSince) {
			p.uncheckedSince = time.Time{}
		}
	}
	p.vanished = slices.DeleteFunc(subtract(p.vanished, spans), c.mayBePruned)
	p.Restorable = append(p.Restorable, p.vanished...)
	for _, s := range spans {
		if s.Fault == nil { // the base backup of a faulty span may be discarded
			p.Restorable = append(p.Restorable, stretch{s.From.Index, s.To.Index, s.To.Time})
		}
	}
	p.Restorable = merge(p.Restorable)
	p.Retention = c.shortestRetention()
	c.saveMemory()
	switch n := len(p.vanished); {
	case n > 0 && before == 0:
		c.emit(note{kind: noteVanished, reason: fmt.Sprintf("entries between %d and %d, up to %s", p.vanished[0].First,
			p.vanished[n-1].Last, p.vanished[n-1].Until.UTC().Format(time.RFC3339))})
	case n == 0 && before > 0:
		c.emit(note{kind: noteComplete})
	}
}

// rememberHead records the entries from the newest base backup up to the head as restorable. It is called before the
// member gives up a chain that has lost segments, so that segments added since the last check count as lost too.
func (c *core) rememberHead() {
	base, end := c.schedule.base, c.chain.head.Segment.End
	if base != nil && base.Base.At.Index < end.Index {
		c.past.Restorable = merge(append(c.past.Restorable, stretch{base.Base.At.Index, end.Index, end.Time}))
		c.saveMemory()
	}
}

func lastRequested(spans []continuous.Span, bases []*continuous.Header) (last continuous.RestorePoint) {
	bases = slices.Clone(bases)
	for _, s := range spans {
		bases = append(bases, s.Bases...)
	}
	for _, h := range bases {
		if h.Base.Requested && h.Base.At.After(last) {
			last = h.Base.At
		}
	}
	return last
}

// listingPause returns how long to wait until the next full listing. The pause grows with the number of segments, so
// that listings cost about one request a minute on average.
func listingPause(spans []continuous.Span) (pause time.Duration) {
	for _, s := range spans {
		pause += time.Duration((s.Last-s.Bases[0].Base.Segment)/listedPerRequest) * time.Minute
	}
	return pause
}

// shortestRetention returns the shortest retention by which another member may prune. 0 means that everything is kept.
//
// Members that publish their settings use the longest retention among them. So they never prune by less than this
// member's own retention, even if this member has not yet learned that their settings have changed. A writer that runs
// an earlier release prunes by the retention that it records in its segments.
func (c *core) shortestRetention() time.Duration {
	return shorter(c.resolve(c.ownRetention()), time.Duration(c.recordedRetention)*time.Millisecond)
}

func shorter(a, b time.Duration) time.Duration {
	if a <= 0 || b <= 0 {
		return max(a, b, 0)
	}
	return min(a, b)
}

// mayBePruned reports whether s is old enough that pruning may have deleted it. Unlike pruning, it uses the wall clock.
// That is safe, because a wrong result deletes nothing.
func (c *core) mayBePruned(s stretch) bool {
	retention := shorter(c.shortestRetention(), c.past.Retention)
	return retention > 0 && c.now.Add(c.wallOffset).Sub(s.Until) >= retention-continuous.ClockTolerance
}

// subtract returns the parts of the stretches, which are ranges of raft entries, that none of the spans covers. A span
// is a range that can be restored from the backup.
//
// A part that precedes a span gets the time of the span's first restore point as its Until, the time from which its age
// is counted. This matches pruning, which keeps the last base backup that is older than the retention: it deletes what
// precedes a span only once the span's first base backup is that old.
func subtract(stretches []stretch, spans []continuous.Span) []stretch {
	for _, span := range spans {
		var rest []stretch
		for _, s := range stretches {
			if s.Last < span.From.Index || s.First > span.To.Index {
				rest = append(rest, s)
				continue
			}
			if s.First < span.From.Index {
				rest = append(rest, stretch{s.First, span.From.Index - 1, span.From.Time})
			}
			if s.Last > span.To.Index {
				rest = append(rest, stretch{span.To.Index + 1, s.Last, s.Until})
			}
		}
		stretches = rest
	}
	return stretches
}

// merge sorts stretches, and joins those that overlap.
func merge(stretches []stretch) (merged []stretch) {
	slices.SortStableFunc(stretches, func(a, b stretch) int { return cmp.Compare(a.First, b.First) })
	for _, s := range stretches {
		switch n := len(merged); {
		case n == 0 || s.First > merged[n-1].Last:
			merged = append(merged, s)
		case s.Last >= merged[n-1].Last:
			merged[n-1].Last, merged[n-1].Until = s.Last, s.Until
		}
	}
	return merged
}

// loss returns the value of continuous.Segment.Loss for the next segment that this member writes.
func (c *core) loss() *continuous.Loss {
	v := c.past.vanished
	switch {
	case len(v) > 0:
		return &continuous.Loss{Until: v[len(v)-1].Until, Accepted: c.past.Accepted}
	// Repeat another member's record of a loss until this member has checked it. Otherwise a takeover, such as the one
	// during a stop, would erase the record.
	case !c.past.uncheckedSince.IsZero():
		return c.chain.head.Segment.Loss
	}
	return nil
}

// noteRecordedLoss is called before the segment next becomes the member's last known segment. If next records that
// restore points have vanished from the backup, and that is new to this member, noteRecordedLoss schedules a full
// listing of the member's chains at once.
func (c *core) noteRecordedLoss(next *continuous.Header) {
	isNews := next.Segment.Loss != nil && (c.chain.head == nil || c.chain.head.Segment.Loss == nil)
	if isNews && len(c.past.vanished) == 0 {
		c.past.uncheckedSince = c.now
		c.schedule.next = time.Time{}
	}
}

// lossChanged reports whether the loss recorded in the head segment differs from the loss that this member would
// record.
func (c *core) lossChanged() bool {
	recorded, own := c.chain.head.Segment.Loss, c.loss()
	return (recorded == nil) != (own == nil) || own != nil && own.Accepted.After(recorded.Accepted)
}

// writerMissesLoss reports whether a standby must take over as the writer in order to record a loss. The present writer
// may be a new member, which never saw the restore points that have vanished.
func (c *core) writerMissesLoss() bool { return len(c.past.vanished) > 0 && c.lossChanged() }

// scheduleVanishedCheck brings the next maintenance pass forward while restore points are known or suspected to have
// vanished from the backup. An operator accepts such a loss by requesting a base backup. The member then notices soon
// if another member has taken one, and stops reporting the loss.
func (c *core) scheduleVanishedCheck() {
	suspected := len(c.past.vanished) > 0 || !c.past.uncheckedSince.IsZero()
	if next := c.now.Add(c.cfg.vanishedPause()); suspected && next.Before(c.schedule.next) {
		c.schedule.next = next
	}
}

func (c *core) saveMemory() {
	p := &c.past
	p.unsaved = p.saving
	if !p.saving {
		p.saving = true
		saved := p.memory
		saved.Restorable = slices.Clone(saved.Restorable)
		c.emit(run{saveMemory{saved}})
	}
}

func (c *core) onMemorySaved(err error) {
	if err != nil {
		c.emit(note{kind: noteMemoryNotSaved, err: err})
	}
	c.past.saving = false
	if c.past.unsaved {
		c.saveMemory()
	}
}

// readMemory reads Config.MemoryFile, the member's record of the entries that it has seen to be restorable. It returns
// an empty record if the file is about another cluster or object store. It does the same if the file is unreadable,
// because the backup must continue without it.
func (w *worker) readMemory() memory {
	empty := memory{Backup: fmt.Sprint(w.cfg.Cluster, " ", w.cfg.Store), Server: w.cfg.Server}
	if w.cfg.MemoryFile == nil {
		return empty
	}
	var m memory
	if text, err := w.cfg.MemoryFile.Read(); err != nil || json.Unmarshal(text, &m) != nil || m.Backup != empty.Backup {
		return empty
	}
	if m.Server = cmp.Or(m.Server, empty.Server); m.Server != empty.Server {
		return empty
	}
	return m
}

func (w *worker) saveMemory(ctx context.Context, m memory) error {
	text, err := json.Marshal(m)
	if err != nil || w.cfg.MemoryFile == nil {
		return err
	}
	return w.cfg.MemoryFile.Write(ctx, text)
}

// listing is the result of listing some chains in full: the spans that can be restored from them.
type listing struct {
	// complete is false if no chains were to be listed, or if the listing failed.
	complete bool
	spans    []continuous.Span
	err      error
}

func (w *worker) listSpans(ctx context.Context, chains []chainRef) listing {
	l := listing{complete: len(chains) > 0}
	for _, ref := range chains {
		chain, err := w.backup.Chain(ctx, ref.chain)
		if err != nil {
			return listing{err: err}
		}
		if chain.Series == ref.series {
			l.spans = append(l.spans, chain.Spans...)
		}
	}
	return l
}
