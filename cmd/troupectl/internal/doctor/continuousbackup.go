package doctor

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"troupe/cmd/internal/backup/continuous"
	"troupe/proto/backuphealth"
)

// backupReport builds the state of the continuous backup from a member's metrics. configured is false if the member has
// no --backup-url.
func (m metrics) backupReport() (r backuphealth.Report, configured bool) {
	seconds := func(name string) time.Duration { return time.Duration(m.number(name) * float64(time.Second)) }
	r = backuphealth.Report{
		Restorable:    m.number("troupe_archive_restorable") == 1,
		Revision:      int64(m.number("troupe_archive_revision")),
		Age:           seconds("troupe_archive_age_seconds"),
		CheckAge:      seconds("troupe_archive_check_age_seconds"),
		FlushInterval: seconds("troupe_archive_flush_interval_seconds"),
		Incomplete:    m.number("troupe_archive_incomplete") == 1,
		Writer:        m.number("troupe_archive_writer") == 1,
		Failing:       m.number("troupe_archive_failing") == 1,
	}
	for _, cause := range backuphealth.Causes() {
		if value(m.find("troupe_archive_failure_cause", "cause", string(cause))) == 1 {
			r.Cause = cause
		}
	}
	return r, r.FlushInterval > 0
}

// continuousBackup is the part of the backups check that covers --backup-url, on voters and learners alike.
func (j *diagnosis) continuousBackup(scraped []*member) {
	var backingUp []*member
	var reports []backuphealth.Member
	for _, m := range scraped {
		if r, configured := m.metrics.backupReport(); configured {
			backingUp, reports = append(backingUp, m), append(reports, backuphealth.Member{Name: m.Name, Report: r})
		}
	}
	if len(backingUp) == 0 {
		return
	}
	j.check.Status = passed
	j.survivors(backingUp)
	s := backuphealth.Summarize(reports)
	j.vanishedRestorePoints(s.Incomplete)
	switch {
	case s.Stale || !s.Restorable && len(s.Failing) > 0:
		problem := "the continuous backup is stale: " + s.String()
		if !s.Stale || !s.Restorable && slices.ContainsFunc(reports, hasOtherTimeline) {
			problem = "the latest moment of the continuous backup cannot be restored"
		}
		if slices.ContainsFunc(reports, isNotOwner) {
			problem = "this cluster is not backed up: its --backup-url belongs to another"
		}
		fix := "Check that " + names(backingUp) + " can write to --backup-url and keep up with the leader; " +
			"the server log has the reason."
		if len(s.Failing) > 0 {
			fix = "Fix what fails on " + strings.Join(s.Failing, ", ") + "."
		}
		var commands []string
		if server := j.server(); server != nil { // ask a voter, because a learner may refuse a snapshot
			fix, commands = fix+" Take a backup now:", []string{j.saveBackup(server)}
		}
		j.find(critical, nil, problem, fix, commands...)
	case s.Restorable:
		j.note("continuous backup: " + s.String())
	default:
		j.skip(nil, "continuous backup: "+s.String())
	}
	for i, m := range backingUp {
		if reports[i].Failing {
			j.backupFailure(m, reports[i].Cause)
		}
	}
	j.unprunedChains(backingUp)
}

func (j *diagnosis) vanishedRestorePoints(reporters []string) {
	if len(reporters) == 0 {
		return
	}
	j.find(critical, nil, "the continuous backup has lost moments that were restorable, as noticed by "+
		strings.Join(reporters, ", "), "Check that --backup-url is mounted, and that nothing else deletes there, such as "+
		"a lifecycle rule. `troupectl backup list --url URL` shows what is left. If the rest cannot be brought back, "+
		"accept the loss with `troupectl backup base`. The other members notice either within a minute.")
}

func isNotOwner(m backuphealth.Member) bool { return m.Cause == backuphealth.Owner }

func hasOtherTimeline(m backuphealth.Member) bool { return m.Cause == backuphealth.Timelines }

// survivors applies only to a cluster without a leader. It reports a finding if the continuous backup reaches a later
// revision than all reachable voters, or if the backup's end is unknown. The operator needs to know that before
// choosing a voter to continue from.
func (j *diagnosis) survivors(backingUp []*member) {
	voters := filter(j.members, func(m *member) bool { return m.voter() && m.reachable() })
	if len(voters) == 0 || slices.ContainsFunc(voters, (*member).follows) {
		return
	}
	backedUp := backedUpRevision(backingUp)
	var best int64
	for _, m := range voters {
		best = max(best, m.revision())
	}
	const fix = "If no quorum can return, follow the finding about the quorum. Its steps rank the backup together with " +
		"the members' logs, which may reach further than their databases."
	if backedUp == 0 {
		j.find(warning, nil, "it is not known whether the backup reaches further than "+names(voters), fix)
	} else if backedUp > best {
		j.find(critical, nil, fmt.Sprintf("the backup reaches further than %s: to revision %d instead of %d",
			names(voters), backedUp, best), fix)
	}
}

// backedUpRevision returns the last revision in the continuous backup, as the members report it. It returns 0 unless a
// member without a leader has read the end of the backup.
func backedUpRevision(members []*member) (revision int64) {
	for _, m := range members {
		revision = max(revision, int64(m.metrics.number(backupEnd)))
	}
	return revision
}

func (m *member) revision() int64 {
	return max(m.state.revision, int64(m.metrics.number("etcd_debugging_mvcc_current_revision")))
}

// unprunedChains adds a note about the backup chains whose writer is not in the member list. A chain is one unbroken
// series of base backups and log segments.
//
// In an object store without conditional writes, each member prunes only its own chains, so the chains of a replaced
// member stay forever. The operator has to decide whether to delete them. They may hold the only copy of earlier
// restore points, or belong to another cluster with the same ID.
func (j *diagnosis) unprunedChains(backingUp []*member) {
	chains := slices.DeleteFunc(labelValues(backingUp, "troupe_archive_other_chain_info", "chain"), func(c string) bool {
		owner, _ := continuous.ParseChainName(c)
		_, id, ofOneMember := strings.Cut(owner, "-")
		return !ofOneMember || j.listed(id)
	})
	if len(chains) > 0 && j.listError == "" {
		j.note("no member prunes these backup chains, whose writers are not in the member list: " +
			strings.Join(chains, ", ") + ". Keep them for the moments that `troupectl backup list --url URL` shows, " +
			"or delete their directories under --backup-url if those are too old and no other cluster writes there")
	}
}

// backupFixes has the advice for each cause of a failing continuous backup.
var backupFixes = map[backuphealth.Cause]string{
	backuphealth.Store: "Check the route to its --backup-url, the credentials, and the space and permissions there.",
	backuphealth.Lost: "Its --backup-url no longer holds what was stored. Check that it is mounted, and that nothing " +
		"else deletes there; then run `troupectl backup verify --url URL`.",
	backuphealth.Keys: "Give all members the same --backup-encrypt-to.",
	backuphealth.Disk: "Free space on the member's own disk. If --backup-url is a directory there, check that it is " +
		"mounted.",
	backuphealth.Source: "The member cannot give its data, and the object store is not at fault. Fix its other " +
		"findings first.",
	backuphealth.Owner: "Give a copy its own --backup-url. If this cluster takes the place of the owner, run " +
		"`troupectl backup transfer --to CLUSTER-ID --url URL`.",
	backuphealth.Timelines: "Compare the histories in `troupectl backup list --url URL`: each may have writes that " +
		"the other lacks. To keep this cluster's, stop whatever writes the other, and move the directories of its " +
		"chains out of --backup-url.",
}

func (j *diagnosis) backupFailure(m *member, cause backuphealth.Cause) {
	problem := "its latest attempt at the continuous backup failed" + m.describeOldestJob("archive")
	if cause == backuphealth.Timelines {
		problem = "its continuous backup holds another history"
	}
	fix := backupFixes[cmp.Or(cause, backuphealth.Store)]
	if m.backupReason != "" {
		problem += ": " + m.backupReason
	} else {
		fix += " Its log has the reason."
	}
	if cause != backuphealth.Keys {
		fix += " It retries by itself."
	}
	j.find(warning, m, problem, fix)
}

// backupReason asks the member why its continuous backup fails. It returns "" if the user lacks the root role, or if
// the member runs troupe 0.2.
func (p *probe) backupReason(ctx context.Context) string {
	var r backuphealth.Report
	if page, err := p.env.Get(ctx, p.endpoint, backuphealth.StatusPath); err != nil || json.Unmarshal(page, &r) != nil {
		return ""
	}
	return r.Reason
}
