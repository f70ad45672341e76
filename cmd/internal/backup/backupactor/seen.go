package backupactor

import (
	"maps"
	"time"
)

// seenObjects records when this process first saw each object of the backup. An object is at least as old as the time
// since then, even if a wall clock is wrong.
type seenObjects map[string]seenObject

// unanswered is a key prefix in seenObjects. It is followed by the ID of a base backup whose last object this process
// has failed to upload. The failed request may still take effect in the object store.
const unanswered = "unanswered "

type seenObject struct {
	first, last time.Time
	// content is filled in only for a base backup that pruning has read in full before deleting older ones.
	content content
}

// content is the result of reading a whole base backup to check it for corruption.
type content struct {
	read   bool
	damage error
}

func (s seenObjects) age(object string, now time.Time) time.Duration {
	seen, known := s[object]
	if !known {
		seen.first = now
	}
	seen.last = now
	s[object] = seen
	return now.Sub(seen.first)
}

func (s seenObjects) setContent(base string, c content) {
	if seen, known := s[base]; known {
		seen.content = c
		s[base] = seen
	}
}

func (s seenObjects) forget(before time.Time) {
	maps.DeleteFunc(s, func(_ string, seen seenObject) bool { return seen.last.Before(before) })
}
