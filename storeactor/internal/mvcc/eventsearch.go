package mvcc

import (
	"slices"

	"troupe/proto"
)

// There are two ways to find the next events of a key range. A walk of the index costs one step for each key in the
// range. A scan of all changes in revision order costs one step for each change outside the range. Neither number is
// known in advance. So the search alternates between the two methods, in turns that double in length, until one method
// finishes. A search therefore costs only a few times as much as the cheaper method, whatever the size of the range.

// search collects the events of the collector's range, beginning at the revision from.
func (c *collector) search(from proto.Revision) {
	changed := changedEntries{from: from, through: c.through}
	walked := 0
	turnEnd := eventKeysFirstTurn
	scanWon := false
	c.view.visit(c.keys, func(e *keyEntry) bool {
		changed.add(e)
		walked++
		if walked > turnEnd || changed.oneLargeRevision() {
			scanWon = c.scanTurn(changed.from, turnEnd/eventKeysPerChange)
			changed.from = c.next
			turnEnd *= 2
		}
		return !scanWon
	})
	if scanWon || changed.from > changed.through {
		return
	}
	c.next = 0
	c.through = changesThrough(changed.entries, changed.from, changed.through)
	c.addChanges(changesByIndex(changed.entries, changed.from, c.through))
}

// scanTurn scans the changes in revision order until the search has skipped skippedMax changes outside the range. It
// reports whether the search is finished. If the search is not finished, c.next is the revision at which it continues.
func (c *collector) scanTurn(from proto.Revision, skippedMax int) bool {
	c.next = 0
	c.skippedMax = skippedMax
	c.scan(from)
	filled := len(c.events) > 0 && c.size >= c.bytes
	return c.err != nil || c.next == 0 || c.next > c.through || filled || c.skipped >= eventScanMax
}

// changedEntries collects the index entries of the keys that have a change in the revisions from to through. If it
// collects too many entries, it lowers through to bound its memory.
type changedEntries struct {
	from, through proto.Revision
	entries       []*keyEntry
	copier        entryCopier
	// kept is the number of entries that remained the last time that through was lowered.
	kept int
}

func (s *changedEntries) add(lent *keyEntry) {
	if s.unchanged(lent) {
		return
	}
	s.entries = append(s.entries, s.copier.keep(lent))
	if len(s.entries) > 2*max(s.kept, eventChangesMax) {
		s.through = changesThrough(s.entries, s.from, s.through)
		s.entries = slices.DeleteFunc(s.entries, s.unchanged)
		s.kept = len(s.entries)
	}
}

// oneLargeRevision reports whether a single revision has too many changes, so that through cannot be lowered any
// further. A scan in revision order finds that revision at once.
func (s *changedEntries) oneLargeRevision() bool {
	return s.from == s.through && len(s.entries) > eventChangesMax
}

func (s *changedEntries) unchanged(e *keyEntry) bool {
	return s.from > s.through || e.changes(s.from, s.through, 1) == 0
}
