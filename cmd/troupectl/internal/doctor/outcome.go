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

// Reading is what apply has read from one member after a run, and what it expects of that member.
type Reading struct {
	Name string
	// Metrics is the page /metrics, and BackupStatus the one at backuphealth.StatusPath, if the member has that.
	Metrics, BackupStatus []byte
	// Lists has the revocation lists that the member must have loaded, in PEM, by their flag.
	Lists map[string][]byte
	// BacksUp means that the member's settings have a backup-url.
	BacksUp bool
}

// Outcome is the result of CheckOutcome.
type Outcome struct {
	// Failures each name a problem and its remedy.
	Failures []string
	// BackupPending means that no member reports a failure of the backup, and none can restore it yet.
	BackupPending bool
	// BackupPaused means that a restored cluster waits until its predecessor has stopped writing the backup.
	BackupPaused bool
}

// CheckOutcome makes the checks that say whether a cluster does its job: no alarm refuses writes, the TLS files
// are in force, and the backup is being written. What an older release does not report is no failure.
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
		_ = json.Unmarshal(r.BackupStatus, &status) // without the page, the finding points to the member's log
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

// backupWritten accepts the pause after a restore if one member reports it. Only the members that have kept their name
// and address can inherit the backup, and until then the others report that it belongs to another cluster.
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
