package storetest

import (
	"slices"

	"troupe/actors/actorstest"
)

// longJobs are those that a request starts, and that take as long as the database is large.
var longJobs = []string{"hash", "copy snapshot", "extend snapshot", "defragment"}

// Launching returns a dispatcher that hands the long jobs to launch.
func Launching(launch func(run func())) *actorstest.Launcher {
	l := new(actorstest.Launcher)
	l.Launch = func(job string, run func()) {
		if !slices.Contains(longJobs, job) {
			l.Schedule(run)
		} else {
			launch(run)
		}
	}
	return l
}

// ScheduleJob implements actors.JobDispatcher.
func (s *CrashStage) ScheduleJob(_, job string, run func()) {
	if s.Launch == nil || !slices.Contains(longJobs, job) {
		s.Schedule(run)
	} else {
		s.Launch(run)
	}
}
