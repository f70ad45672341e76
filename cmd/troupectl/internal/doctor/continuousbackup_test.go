package doctor

import (
	"fmt"
	"strings"
	"testing"

	"troupe/proto/backuphealth"
)

func TestDiagnose_ContinuousBackupOnALearner(t *testing.T) {
	for _, c := range []struct {
		restorable, revision, age, failing int
		status                             outcome
		want, never                        string
	}{
		{1, 70, 2, 0, passed, "continuous backup: reached revision 70, 2s ago (written by m3)", "not checked"},
		{1, 70, 2, 1, failed, "WARNING [backups] m3: its latest attempt", "stale"},
		{1, 70, 70, 0, failed, "CRITICAL [backups] cluster: the continuous backup is stale", "WARNING"},
		{1, 70, 70, 1, failed, "--endpoints=e0 snapshot save", "e3 snapshot"},
		{0, 70, 3600, 0, failed, "the continuous backup is stale", "WARNING"}, // after a gap
		{0, 0, 3600, 0, incomplete, "no complete base is known yet, after 1h0m0s", "stale"},
		{0, 0, 7300, 0, failed, "stale: no complete base is known yet, after 2h1m40s", "revision"},
	} {
		f := cluster(t, 4, 4)
		f.members[3].Learner = true
		f.members[3].publish(t, fmt.Sprintf("troupe_archive_flush_interval_seconds 3\ntroupe_archive_revision %d\n"+
			"troupe_archive_writer 1\ntroupe_archive_restorable %d\ntroupe_archive_age_seconds %d\n"+
			"troupe_archive_failing %d", c.revision, c.restorable, c.age, c.failing))
		r := diagnose(f, testLimits)
		if out := text(r); !strings.HasSuffix(strings.Join(r.checksWith(c.status), " "), "backups") ||
			!strings.Contains(out, c.want) || strings.Contains(out, c.never) {
			t.Errorf("want backups %s with %q and without %q:\n%s", c.status, c.want, c.never, out)
		}
	}
}

func TestDiagnose_ContinuousBackupNamesTheCulprit(t *testing.T) {
	for cause, want := range map[backuphealth.Cause]string{
		backuphealth.Store: "the credentials", backuphealth.Lost: "no longer holds", backuphealth.Disk: "own disk",
		backuphealth.Keys: "the same --backup-encrypt-to", backuphealth.Source: "not at fault",
	} {
		f := cluster(t, 3, 3)
		f.members[1].publish(t, fmt.Sprintf("troupe_archive_flush_interval_seconds 3\ntroupe_archive_failing 1\n"+
			"troupe_archive_failure_cause{cause=%q} 1", cause))
		f.members[1].backupReason = "the reason\x1b"
		out := text(diagnose(f, testLimits))
		if !strings.Contains(out, want) || !strings.Contains(out, "failed: the reason") || strings.Contains(out, "\x1b") ||
			!strings.Contains(out, "CRITICAL [backups] cluster: the latest moment") ||
			strings.Contains(out, "credentials") != (cause == backuphealth.Store) {
			t.Errorf("for the cause %s:\n%s", cause, out)
		}
	}
}

func TestDiagnose_FailsWhileOneMemberMissesEarlierRestorePoints(t *testing.T) {
	f := cluster(t, 3, 3)
	for i, m := range f.members {
		m.publish(t, fmt.Sprintf("troupe_archive_flush_interval_seconds 3\ntroupe_archive_restorable 1\n"+
			"troupe_archive_incomplete %d", i%2))
	}
	r := diagnose(f, testLimits)
	if out := text(r); !strings.Contains(strings.Join(r.checksWith(failed), " "), "backups") ||
		!strings.Contains(out, "has lost moments that were restorable, as noticed by m1\n") {
		t.Error(out)
	}
}

func TestDiagnose_NamesTheChainsThatNoMemberPrunes(t *testing.T) {
	f := cluster(t, 3, 2)
	for _, m := range f.members[:2] {
		m.publish(t, `troupe_archive_flush_interval_seconds 3
troupe_archive_restorable 1
troupe_archive_check_age_seconds 840
troupe_archive_other_chain_info{chain="c1-0001"} 1
troupe_archive_other_chain_info{chain="c1-a2-0001"} 1
troupe_archive_other_chain_info{chain="c1-ff-0001"} 1`)
	}
	out := text(diagnose(f, testLimits))
	if !strings.Contains(out, "member list: c1-ff-0001. Keep") || !strings.Contains(out, "complete 14m0s ago") {
		t.Error(out)
	}
	f.listError = "no list"
	if out := text(diagnose(f, testLimits)); strings.Contains(out, "prunes") {
		t.Error(out)
	}
}
