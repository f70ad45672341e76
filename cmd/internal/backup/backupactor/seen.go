package backupactor

import (
	"maps"
	"time"
)

// seenObjects has when this process first saw each object. That bounds its age from below, whatever any wall clock
// says.
type seenObjects map[string]seenObject

// unanswered precedes the ID of a base whose last object this process has failed to store.
const unanswered = "unanswered "

type seenObject struct {
	first, last time.Time
	// content is known only for a base that pruning was about to rely on.
	content content
}

// content is what reading a whole base has shown.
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
