package archiveactor

import (
	"maps"
	"time"
)

// sightings has when this process first saw each object. That bounds its age from below, whatever any wall clock says.
type sightings map[string]sighting

// unanswered precedes the ID of a base whose last object this process has failed to store.
const unanswered = "unanswered "

type sighting struct {
	first, last time.Time
	// content is known only for a base that pruning was about to rely on.
	content content
}

// content is what reading a whole base has shown.
type content struct {
	read   bool
	damage error
}

func (s sightings) age(object string, now time.Time) time.Duration {
	seen, known := s[object]
	if !known {
		seen.first = now
	}
	seen.last = now
	s[object] = seen
	return now.Sub(seen.first)
}

func (s sightings) setContent(base string, c content) {
	if seen, known := s[base]; known {
		seen.content = c
		s[base] = seen
	}
}

func (s sightings) forget(before time.Time) {
	maps.DeleteFunc(s, func(_ string, seen sighting) bool { return seen.last.Before(before) })
}
