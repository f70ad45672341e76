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

// A store that was not mounted, or was emptied, looks like a new one. The members begin a chain there, and the latest
// moment is soon restorable again, but last week is gone. So is a part of it after somebody has deleted old objects.
//
// So each member remembers which entries it has seen to be restorable, and reports the archive as incomplete while some
// are not. It goes on writing. The report ends when they are back, when the retention would have deleted them, or when
// an operator accepts the loss by asking for a base. That base says so, and tells the other members.
//
// The writer records the loss in its segments, so that backup verify fails too.
//
// A gap is no such loss, because its moments never were restorable.

// stretch is consecutive entries.
type stretch struct {
	First proto.Index `json:"first"`
	Last  proto.Index `json:"last"`
	// Until is the time of its last moment.
	Until time.Time `json:"until"`
}

// memory is what a member has seen in the archive. Config.MemoryFile keeps it.
type memory struct {
	// Backup names the store and the cluster. A member that is given another --backup-url expects nothing there.
	Backup string `json:"archive"`
	// Server tells apart buckets of the same name. It is empty in the files of 0.13.0, which then fit any server.
	Server string `json:"server,omitempty"`
	// Restorable ascends, and includes what has vanished.
	Restorable []stretch `json:"restorable"`
	// Retention is the one at the last check, by which a member may have pruned since.
	Retention time.Duration `json:"retention_ns"`
	// Accepted is the moment of the last requested base.
	Accepted continuous.RestorePoint `json:"accepted"`
}

// past is the memory, and how the store compares with it.
type past struct {
	memory
	vanished []stretch
	// uncheckedSince is when the member found a loss in the head that it has not yet looked for itself, or zero.
	uncheckedSince time.Time
	// saving is set while the job saveMemory runs, and unsaved if the memory has changed since that began.
	saving, unsaved bool
}

// chainsToList returns the chains that the next check lists in full. After a base that is not delayed, since the reason
// for the base may be a loss.
func (c *core) chainsToList() []chainRef {
	if c.maintenance.base == nil && c.past.uncheckedSince.IsZero() && c.now.Before(c.schedule.nextListing) {
		return nil
	}
	return c.maintenance.joined
}

// comparePast takes the result of a check that has found the member's chain.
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
		if s.Fault == nil { // the base of a faulty one may be discarded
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

// rememberHead adds the segments since the last check, before the member gives up a chain that has lost some.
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

// listingPause limits the full listings of a long archive to about one request a minute.
func listingPause(spans []continuous.Span) (pause time.Duration) {
	for _, s := range spans {
		pause += time.Duration((s.Last-s.Bases[0].Base.Segment)/listedPerRequest) * time.Minute
	}
	return pause
}

// shortestRetention is the shortest one by which another member may prune. 0 keeps all.
//
// Members that publish their settings never go below this member's own, even if it has not yet learned of a change in
// theirs. A writer of an earlier release prunes by the one that it records.
func (c *core) shortestRetention() time.Duration {
	return shorter(c.resolve(c.ownRetention()), time.Duration(c.recordedRetention)*time.Millisecond)
}

func shorter(a, b time.Duration) time.Duration {
	if a <= 0 || b <= 0 {
		return max(a, b, 0)
	}
	return min(a, b)
}

// mayBePruned goes by the wall clock, unlike pruning, because a wrong answer deletes nothing.
func (c *core) mayBePruned(s stretch) bool {
	retention := shorter(c.shortestRetention(), c.past.Retention)
	return retention > 0 && c.now.Add(c.wallOffset).Sub(s.Until) >= retention-continuous.ClockTolerance
}

// subtract returns the parts of the stretches that are in none of the spans. A part lasts until the span after it
// begins, and pruning keeps that span's base for as long as it is the last one older than the retention.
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

// loss is continuous.Segment.Loss.
func (c *core) loss() *continuous.Loss {
	v := c.past.vanished
	switch {
	case len(v) > 0:
		return &continuous.Loss{Until: v[len(v)-1].Until, Accepted: c.past.Accepted}
	case !c.past.uncheckedSince.IsZero(): // or a member that takes over, as at a stop, would erase the record
		return c.chain.head.Segment.Loss
	}
	return nil
}

// noteRecordedLoss runs before a segment becomes the head. If another member has recorded a loss in it, this member
// lists its chains at once.
func (c *core) noteRecordedLoss(next *continuous.Header) {
	isNews := next.Segment.Loss != nil && (c.chain.head == nil || c.chain.head.Segment.Loss == nil)
	if isNews && len(c.past.vanished) == 0 {
		c.past.uncheckedSince = c.now
		c.schedule.next = time.Time{}
	}
}

// lossChanged reports whether the head records another loss than this member knows of.
func (c *core) lossChanged() bool {
	recorded, own := c.chain.head.Segment.Loss, c.loss()
	return (recorded == nil) != (own == nil) || own != nil && own.Accepted.After(recorded.Accepted)
}

// writerMissesLoss reports whether a standby must take over in order to record a loss. The writer may be a new member,
// which has never seen the moments that are gone.
func (c *core) writerMissesLoss() bool { return len(c.past.vanished) > 0 && c.lossChanged() }

// scheduleVanishedCheck lets the report end soon after another member has taken a requested base.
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

// readMemory returns an empty one if the file is unreadable, because the backup must go on without it.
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

// listing is what can be restored of some chains.
type listing struct {
	// complete is false if none were asked for, or after an error.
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
