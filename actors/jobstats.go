package actors

import (
	"cmp"
	"slices"
	"time"
)

// JobStats describes one running job.
type JobStats struct {
	Name string
	// Since is when the job was started. Progressed is when the job last called Progress, and equals Since if it never
	// has.
	Since, Progressed time.Time
	// StuckAfter is Job.StuckAfter, with the default in place of 0.
	StuckAfter time.Duration
}

// Stuck reports whether the job has made no progress for at least StuckAfter.
func (j *JobStats) Stuck(now time.Time) bool { return now.Sub(j.Progressed) >= j.StuckAfter }

// JobSums has the totals for the jobs of one name, over all actors of one kind.
type JobSums struct {
	Name string
	// Started counts all jobs that were ever started. Running and Stuck count the jobs that are running or stuck now.
	Started        uint64
	Running, Stuck int
	// Since is when the oldest running job was started; zero when there is none.
	Since time.Time
}

func (j *job) stats() JobStats {
	return JobStats{Name: j.name, StuckAfter: j.stuckAfter, Since: j.sys.base.Add(time.Duration(j.began)),
		Progressed: j.sys.base.Add(time.Duration(j.progressed.Load()))}
}

// tally adds the job to k, the totals of its actor's kind, and reports whether the job is stuck.
func (j *job) tally(k *KindStats, now int64) (stuck bool) {
	s, sum := j.stats(), k.job(j.name)
	sum.Running++
	if sum.Since.IsZero() || s.Since.Before(sum.Since) {
		sum.Since = s.Since
	}
	stuck = s.Stuck(j.sys.base.Add(time.Duration(now)))
	if stuck {
		sum.Stuck++
	}
	return stuck
}

// job returns the totals for the jobs of that name, and creates them on first use.
func (k *KindStats) job(name string) *JobSums {
	i, found := slices.BinarySearchFunc(k.Jobs, name, func(s JobSums, name string) int {
		return cmp.Compare(s.Name, name)
	})
	if !found {
		k.Jobs = slices.Insert(k.Jobs, i, JobSums{Name: name})
	}
	return &k.Jobs[i]
}

func (s *System) countJob(k *kind, name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	k.ended.job(name).Started++
}
