package doctor

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestDiagnose_NamesAStuckJob(t *testing.T) {
	for _, c := range []struct {
		actor       string
		stuck       int
		status      outcome
		want, never string
	}{
		{"backend", 0, passed, "No problems", "WARNING"},
		{"backend", 1, failed, `WARNING [jobs] m2: job "work" of actor backend makes no progress; it has run for 1m35s`,
			"idle"},
		{"backend", 2, failed, `2 jobs "work" of actor backend make no progress; the oldest has run for 1m35s`, "CRITICAL"},
		{"backend", 1, failed, "--data-dir", "--backup"},
		{"backup", 1, failed, "--backup-dir", "--backup-url"},
		{"archive", 1, failed, "--backup-url", "--backup-dir"},
		{"member", 1, failed, "troupectl --endpoints=e2 top --once --kind member", "--backup"},
	} {
		f := cluster(t, 3, 3)
		f.members[2].publish(t, "troupe_backup_interval_seconds 60")
		f.members[2].publish(t, fmt.Sprintf(`troupe_actor_jobs_stuck{kind=%[1]q,name="idle"} 0
troupe_actor_jobs_stuck{kind=%[1]q,name="work"} %d
troupe_actor_job_age_seconds{kind=%[1]q,name="idle"} 7
troupe_actor_job_age_seconds{kind=%[1]q,name="work"} 95.3
troupe_actor_job_age_seconds{kind="other",name="work"} 8`, c.actor, c.stuck))
		r := diagnose(f, testLimits)
		if out := text(r); !slices.Contains(r.checksWith(c.status), "jobs") || !strings.Contains(out, c.want) ||
			strings.Contains(out, c.never) {
			t.Errorf("want jobs %s with %q and without %q:\n%s", c.status, c.want, c.never, out)
		}
	}
}

// An incomplete check would fail doctor --strict.
func TestDiagnose_JobsDoNotApplyToOlderMembers(t *testing.T) {
	if r := diagnose(cluster(t, 3, 3), testLimits); !slices.Contains(r.checksWith(notApplicable), "jobs") {
		t.Error(text(r))
	}
}

func TestDiagnose_NamesTheJobOfAFailingBackup(t *testing.T) {
	f := cluster(t, 3, 3)
	f.members[2].publish(t, `troupe_archive_flush_interval_seconds 3
troupe_archive_failing 1
troupe_actor_job_age_seconds{kind="archive",name="upload"} 7.5
troupe_actor_job_age_seconds{kind="archive",name="prune"} 2
troupe_actor_job_age_seconds{kind="backend",name="hash"} 9`)
	const want = `m2: its latest attempt at the continuous backup failed; job "upload" of actor archive has run for 7s`
	if out := text(diagnose(f, testLimits)); !strings.Contains(out, want) {
		t.Error(out)
	}
}
