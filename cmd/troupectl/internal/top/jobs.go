package top

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// job is a running job of an actor. Members of older releases report no jobs.
type job struct {
	Name          string  `json:"name"`
	AgeSeconds    float64 `json:"age_seconds"`
	SilentSeconds float64 `json:"silent_seconds"`
	// StuckAfterSeconds is how long the job may make no progress before it counts as stuck. It is 0 for a job that may
	// wait indefinitely.
	StuckAfterSeconds float64 `json:"stuck_after_seconds"`
	Stuck             bool    `json:"stuck"`
}

// longJobs counts the actor's jobs that have run for at least a second and are expected to end. The count is a sort key
// for the table of actors in `troupectl top`. Counting shorter jobs would make rows swap places, and counting endless
// jobs would keep an actor on top forever.
func (a actor) longJobs() (n int) {
	for _, j := range a.Jobs {
		if j.AgeSeconds >= 1 && j.StuckAfterSeconds > 0 {
			n++
		}
	}
	return n
}

// jobsSuffix returns the list of running jobs that is printed after the actor's name. Stuck jobs come first, because
// the screen truncates long lines.
func (a actor) jobsSuffix() string {
	var stuck, others []string
	for _, j := range a.Jobs {
		if text := j.Name + " " + formatAge(j.AgeSeconds); j.Stuck {
			stuck = append(stuck, text+", silent for "+formatAge(j.SilentSeconds))
		} else {
			others = append(others, text)
		}
	}
	if len(a.Jobs) == 0 {
		return ""
	}
	return " [" + strings.Join(slices.Concat(stuck, others), "; ") + "]"
}

// stuckJobNotes returns one sentence for each stuck job of the member.
func (m member) stuckJobNotes() (notes []string) {
	for _, a := range m.actors {
		for _, j := range a.Jobs {
			if j.Stuck {
				notes = append(notes, fmt.Sprintf("%s: job %q of %s has run for %s, with no progress for %s", m.Name, j.Name,
					a.Name, formatAge(j.AgeSeconds), formatAge(j.SilentSeconds)))
			}
		}
	}
	return notes
}

func formatAge(seconds float64) string {
	if seconds < 10 {
		return fmt.Sprintf("%.1fs", seconds)
	}
	return (time.Duration(seconds) * time.Second).String()
}
