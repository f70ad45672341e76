package actors

import (
	"cmp"
	"slices"
	"time"
)

// JobStats is a picture of one running job.
type JobStats struct {
	Name string
	// Since is when the job was started, and Progressed when it last called Progress, or Since.
	Since, Progressed time.Time
	// StuckAfter is as in the Job, with the default filled in.
	StuckAfter time.Duration
}

// Stuck reports whether the job has gone without progress for longer than it should.
func (j *JobStats) Stuck(now time.Time) bool { return now.Sub(j.Progressed) >= j.StuckAfter }

// JobSums adds up the jobs of one name in the actors of one kind.
type JobSums struct {
	Name string
	// Started counts all jobs so far. Running and Stuck count the present ones.
	Started        uint64
	Running, Stuck int
	// Since is when the oldest running job was started; zero when there is none.
	Since time.Time
}

func (j *job) stats() JobStats {
	return JobStats{Name: j.name, StuckAfter: j.stuckAfter, Since: j.sys.base.Add(time.Duration(j.began)),
		Progressed: j.sys.base.Add(time.Duration(j.progressed.Load()))}
}

// tally adds the job to the sums of its kind, and reports whether it is stuck.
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

// job finds the sums of a job's name, making them on first use.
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
