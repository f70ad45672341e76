package wal

import "path"

// Abandon makes the log independent of a segment in which a Reader has found damage. If the segment is being written,
// it ends after the next write. Space then asks for a snapshot, after which no start needs it. Abandon reports whether
// the damage is news.
func (l *Log) Abandon(damage *LogDamage) bool {
	s, ok := parseSegmentName(path.Base(damage.File))
	if !ok || s.number < l.soundFrom || s.number > l.tail().number {
		return false
	}
	l.soundFrom = s.number + 1
	return true
}

func (l *Log) tailAbandoned() bool { return l.tail().number < l.soundFrom }
