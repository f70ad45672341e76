package mvcc

import (
	"slices"

	"troupe/proto"
)

// There are two ways to the next events of a range. A walk of the index costs a step for each key of the range, and a
// scan of the log one for each change outside it. Neither number is known beforehand, so they take turns of doubling
// length, and the first to finish wins. A search therefore costs a few times the cheaper way, at any size of the range.

// search collects the events from a revision on.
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

// scanTurn scans the log until the search has skipped that many changes, and reports whether the search is over. If
// not, c.next is where it goes on.
func (c *collector) scanTurn(from proto.Revision, skippedMax int) bool {
	c.next = 0
	c.skippedMax = skippedMax
	c.scan(from)
	filled := len(c.events) > 0 && c.size >= c.bytes
	return c.err != nil || c.next == 0 || c.next > c.through || filled || c.skipped >= eventScanMax
}

// changedEntries gathers the index entries that change between two revisions. To bound its memory, it lowers through.
type changedEntries struct {
	from, through proto.Revision
	entries       []*keyEntry
	copier        entryCopier
	// kept is how many entries were left when through was last lowered.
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

// oneLargeRevision reports whether through cannot be lowered any further. A scan finds that revision at once.
func (s *changedEntries) oneLargeRevision() bool {
	return s.from == s.through && len(s.entries) > eventChangesMax
}

func (s *changedEntries) unchanged(e *keyEntry) bool {
	return s.from > s.through || e.changes(s.from, s.through, 1) == 0
}
