package doctor

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"troupe/cmd/internal/pemfile"
	"troupe/proto/backuphealth"
)

// Reading is what `troupectl apply` has read from one member after a run, together with what apply expects of that
// member.
type Reading struct {
	Name string
	// Metrics is the member's page /metrics. BackupStatus is its page at backuphealth.StatusPath, if the member has that
	// page.
	Metrics, BackupStatus []byte
	// Lists contains the certificate revocation lists that the member must have loaded, in PEM. The key is the name of the
	// member's flag for the list.
	Lists map[string][]byte
	// BacksUp means that the member's settings have a backup-url.
	BacksUp bool
}

// Outcome is the result of CheckOutcome.
type Outcome struct {
	// Failures has one text for each problem, which includes the fix.
	Failures []string
	// BackupPending is true if the continuous backup cannot be restored yet, but no member reports a failure of it.
	BackupPending bool
	// BackupPaused is true if the cluster was restored, and waits until the original cluster has stopped writing to the
	// continuous backup.
	BackupPaused bool
}

// CheckOutcome checks that a cluster works as it should after `troupectl apply`. No alarm may block writes, the members
// must have loaded their TLS files, and the continuous backup must be being written. A check passes if a member runs an
// older release that lacks the metrics for it.
func CheckOutcome(readings []Reading) (o Outcome) {
	j := &diagnosis{}
	for _, r := range readings {
		m := &member{Name: r.Name}
		var err error
		if m.metrics, err = parseMetrics(r.Metrics); err != nil {
			j.find(critical, m, "its metrics cannot be read: "+err.Error(), "Check what answers on its client port.")
			continue
		}
		m.ID = label(m.metrics.first("etcd_server_id"), "server_id")
		m.state = m.metrics.state()
		var status backuphealth.Report
		_ = json.Unmarshal(r.BackupStatus, &status) // without the status page, the finding points to the member's log
		m.backupReason = status.Reason
		j.members = append(j.members, m)
		j.protectionsInForce(m, r)
	}
	j.writesRefused()
	o.BackupPending, o.BackupPaused = j.backupWritten()
	for _, f := range j.report.Findings {
		o.Failures = append(o.Failures, strings.TrimPrefix(f.Member+": "+f.Problem, ": ")+". "+f.Fix)
	}
	return o
}

func (j *diagnosis) protectionsInForce(m *member, r Reading) {
	const restart = "Run `systemctl restart troupe` on its host."
	reported := m.protections()
	for _, flag := range slices.Sorted(maps.Keys(r.Lists)) {
		revoked, err := revokedIn(flag, r.Lists[flag])
		if want := pemfile.Fingerprint(revoked); err == nil && reported[flag] != "" && reported[flag] != want {
			j.find(critical, m, fmt.Sprintf("its %s is not in force: it uses %q instead of %q", flag, reported[flag], want),
				"Its log says why it has not loaded the file. If it has started with other settings: "+restart)
		}
	}
	j.failedReloads(m)
	j.overriddenSetting(critical, m, "backup-encrypt-to")
	if r.BacksUp && reported["backup-url"] == "off" {
		j.find(critical, m, "it runs without the backup-url of its troupe.yaml", restart)
	}
}

func (j *diagnosis) writesRefused() {
	if ids := j.alarmed("CORRUPT"); len(ids) > 0 {
		j.find(critical, nil, "the alarm CORRUPT is raised for "+j.named(ids)+", so writes are refused",
			"Follow `troupectl doctor`.")
	}
	if ids := j.alarmed("NOSPACE"); len(ids) > 0 {
		j.find(critical, nil, "the alarm NOSPACE is raised for "+j.named(ids)+", so puts are refused",
			"If the quota is now larger than the databases, run `troupectl alarm disarm`. Otherwise `troupectl doctor` "+
				"prints the commands that make space.")
	}
}

// backupWritten checks that the continuous backup is being written. pending is true if the backup cannot be restored
// yet, although nothing has failed. paused is true during the pause described below.
//
// A restored cluster pauses before it takes over the backup of the original cluster. Only the members that have kept
// their name and address can take over the backup, and only they report the pause. Meanwhile, the other members report
// that the backup belongs to another cluster. So if any member reports the pause, that failure on the others is not a
// finding.
func (j *diagnosis) backupWritten() (pending, paused bool) {
	paused = slices.ContainsFunc(j.members, func(m *member) bool {
		return strings.Contains(m.backupReason, backuphealth.PauseReason)
	})
	var reports []backuphealth.Member
	for _, m := range j.members {
		r, configured := m.metrics.backupReport()
		if !configured {
			continue
		}
		reports = append(reports, backuphealth.Member{Name: m.Name, Report: r})
		if allowed := paused && r.Cause == backuphealth.Owner; r.Failing && !allowed {
			j.backupFailure(m, r.Cause)
		}
	}
	if len(reports) == 0 || paused {
		return false, paused
	}
	s := backuphealth.Summarize(reports)
	if s.Stale && len(s.Failing) == 0 {
		j.find(critical, nil, "the continuous backup is stale: "+s.String(), "Follow `troupectl doctor`.")
	}
	return !s.Restorable && !s.Stale && len(s.Failing) == 0, false
}
