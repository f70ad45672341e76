package doctor

import (
	"fmt"
	"time"
)

// jobs is the check that reports actors' background jobs that make no progress. etcd and older releases of troupe have
// no such jobs, and so lack the metrics.
func (j *diagnosis) jobs() {
	j.check.Status = notApplicable
	for _, m := range j.scraped() {
		for _, series := range m.metrics["troupe_actor_jobs_stuck"].GetMetric() {
			j.check.Status = passed
			if value(series) == 0 {
				continue
			}
			actor, name := label(series, "kind"), label(series, "name")
			j.find(warning, m, m.describeStuckJobs(actor, name, int(value(series))),
				stuckJobAdvice(actor)+" top shows for how long the job has been silent:",
				j.command(m, "top", "--once", "--kind", actor))
		}
	}
}

func (m *member) describeStuckJobs(actor, name string, stuck int) string {
	var age time.Duration
	for _, series := range m.metrics["troupe_actor_job_age_seconds"].GetMetric() {
		if label(series, "kind") == actor && label(series, "name") == name {
			age = time.Duration(value(series)) * time.Second
		}
	}
	if stuck > 1 {
		return fmt.Sprintf("%d jobs %q of actor %s make no progress; the oldest has run for %s", stuck, name, actor, age)
	}
	return fmt.Sprintf("job %q of actor %s makes no progress; it has run for %s", name, actor, age)
}

// describeOldestJob returns a clause about the oldest background job of an actor, which is one of the member's
// components, such as the continuous backup. The caller appends the clause to the text of a problem. The clause is ""
// unless that job has run for at least a second.
//
// The clause helps to recognize a hanging object store. A request to the object store times out before its job counts
// as stuck, so the hang shows only as a failed backup together with an old job.
func (m *member) describeOldestJob(actor string) (text string) {
	oldest := 1.0
	for _, series := range m.metrics["troupe_actor_job_age_seconds"].GetMetric() {
		if age := value(series); label(series, "kind") == actor && age >= oldest {
			oldest, text = age, fmt.Sprintf("; job %q of actor %s has run for %s", label(series, "name"), actor,
				time.Duration(age)*time.Second)
		}
	}
	return text
}

// stuckJobAdvice returns the advice for a stuck job of an actor. It names what the jobs of that kind of actor wait for.
func stuckJobAdvice(actor string) string {
	switch actor {
	case "backup":
		return "Its --backup-dir may hang, as a lost network mount does. Check that the directory can be listed and " +
			"written on that machine. The member takes no scheduled backup until the job ends."
	case "archive":
		return "The object store or directory at its --backup-url may hang. Check that it answers from that machine. " +
			"The member adds nothing to the continuous backup while an upload hangs."
	case "backend":
		return "The disk of its --data-dir may be slow or stalled. Check the disk's latency and the kernel log. Hashes, " +
			"snapshots and defragmentation may wait for this job."
	}
	return "Look for a stalled disk or an unreachable peer in the other findings and in its server log."
}
