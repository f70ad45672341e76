package pages

import (
	"fmt"
	"io"
	"time"

	"troupe/actors"
)

// jobStuck is the condition shown for an actor that has a stuck background job, but is not stuck in its message handler
// and has no full mailbox. Package actors reports such an actor as Stuck. The pages show a separate condition, because
// the actor still handles its messages.
const jobStuck = "job stuck"

// jobView is one running background job of an actor.
type jobView struct {
	Name       string  `json:"name"`
	AgeSeconds float64 `json:"age_seconds"`
	// SilentSeconds is the time since the job last reported progress. The job counts as stuck once that time reaches
	// StuckAfterSeconds. If StuckAfterSeconds is 0, the job never counts as stuck.
	SilentSeconds     float64 `json:"silent_seconds"`
	StuckAfterSeconds float64 `json:"stuck_after_seconds"`
	Stuck             bool    `json:"stuck"`
}

// jobSumsView has the totals of all jobs with the same name, over all actors of one kind.
type jobSumsView struct {
	Name    string `json:"name"`
	Started uint64 `json:"started"`
	Running int    `json:"running"`
	Stuck   int    `json:"stuck"`
	// AgeSeconds is the age of the oldest running job.
	AgeSeconds float64 `json:"age_seconds"`
}

func (h *history) jobs(running []actors.JobStats) []jobView {
	views := []jobView{}
	for _, j := range running {
		v := jobView{Name: j.Name, AgeSeconds: h.age(j.Since), SilentSeconds: h.age(j.Progressed),
			Stuck: j.Stuck(h.current.at)}
		if j.StuckAfter != actors.Never {
			v.StuckAfterSeconds = j.StuckAfter.Seconds()
		}
		views = append(views, v)
	}
	return views
}

func (h *history) jobSums(sums []actors.JobSums) []jobSumsView {
	views := []jobSumsView{}
	for _, s := range sums {
		views = append(views, jobSumsView{s.Name, s.Started, s.Running, s.Stuck, h.age(s.Since)})
	}
	return views
}

// conditionName returns the name under which the pages show an actor's condition. For actors.Stuck it returns jobStuck
// if the cause is a background job, and not the actor's message handler. busySince is when the running call of that
// handler began.
func conditionName(c actors.Condition, busySince, now time.Time) string {
	turn := actors.Stats{BusySince: busySince}
	if c == actors.Stuck && turn.Condition(now) != actors.Stuck {
		return jobStuck
	}
	return c.String()
}

// writeJobs writes a line for each running job.
func (v *actorsView) writeJobs(w io.Writer) {
	for _, a := range v.Actors {
		for _, j := range a.Jobs {
			stuck := ""
			if j.Stuck {
				stuck = "; STUCK: no progress for " + formatSeconds(j.SilentSeconds)
			}
			_, _ = fmt.Fprintf(w, "job %q of %s: running for %s%s\n", j.Name, a.Name, formatSeconds(j.AgeSeconds), stuck)
		}
	}
}
