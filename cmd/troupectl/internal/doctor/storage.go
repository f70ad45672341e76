package doctor

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

const (
	// recentFsyncsMin is how many fsyncs there must be between the two samples for doctor to check only those, instead of
	// all fsyncs since the member started.
	recentFsyncsMin = 20
	// slowFsyncsMin is how many fsyncs must be slow for a finding, so that one or two outliers are not reported.
	slowFsyncsMin = 3
	// slowFsyncsEverMin is how many fsyncs must be slow for a finding if doctor checks all fsyncs since the member
	// started, and not only the recent ones. It is higher than slowFsyncsMin because the first few fsyncs compete with the
	// creation of the member's files, and so reveal little about the disk.
	slowFsyncsEverMin = 10
)

// alarmed returns the IDs of the members for which an alarm of this kind is raised. It uses the alarms reported by the
// member with the highest applied index.
func (f facts) alarmed(kind string) (ids []string) {
	newest := &state{}
	for _, m := range filter(f.members, (*member).reachable) {
		if m.state.applied >= newest.applied {
			newest = m.state
		}
	}
	for _, a := range newest.alarms {
		if a.kind == kind {
			ids = append(ids, a.member)
		}
	}
	return ids
}

func (f facts) named(ids []string) string {
	all := slices.Clone(ids)
	for i, id := range ids {
		if m := first(f.members, func(m *member) bool { return m.ID == id }); m != nil {
			all[i] = m.Name
		}
	}
	return strings.Join(all, ", ")
}

// diverged reports whether the hash check, which runs earlier, had a finding.
func (j *diagnosis) diverged() bool {
	return slices.ContainsFunc(j.report.Findings, func(f finding) bool { return f.Check == "hash" })
}

func (j *diagnosis) alarms() {
	server := j.server()
	if server == nil {
		j.skip(nil, "no voter confirmed that the alarms are current")
	}
	if ids := j.alarmed("CORRUPT"); len(ids) > 0 {
		problem := "CORRUPT is raised for " + j.named(ids) + ", so writes are refused"
		unverified := slices.ContainsFunc(j.members, func(m *member) bool {
			return !m.hashed() && (m.voter() || slices.Contains(ids, m.ID))
		})
		if server == nil || unverified || j.diverged() {
			j.find(critical, nil, problem, "Keep the alarm until the hash check passes on all members. Check a single "+
				"member with `troupectl data verify DIR`.")
		} else {
			j.find(critical, nil, problem, "The hashes agree now, so clear the alarm.",
				j.command(server, "alarm", "disarm", "--corrupt"))
		}
	}
	if ids := j.alarmed("NOSPACE"); len(ids) > 0 {
		fix, commands := j.reclaim(j.members)
		if len(commands) > 0 {
			commands = append(commands, j.command(server, "alarm", "disarm"))
		}
		j.find(critical, nil, "NOSPACE is raised for "+j.named(ids)+", so puts are refused", fix, commands...)
	}
}

func (j *diagnosis) quota() {
	j.prefixQuotas(j.scraped())
	small, votersQuota := j.smallLearners()
	for _, m := range filter(small, func(m *member) bool { return j.nearQuota(m, m.state.size) }) {
		j.learnerQuota(m, votersQuota)
	}
	full := filter(filter(j.members, (*member).reachable), func(m *member) bool {
		if m.state.quota == 0 {
			j.skip(m, "it does not report its quota")
		}
		return j.nearQuota(m, m.state.size) && !slices.Contains(small, m)
	})
	if len(full) == 0 {
		return
	}
	fix, commands := j.reclaim(full)
	if len(j.alarmed("NOSPACE")) > 0 {
		fix, commands = "See the NOSPACE alarm.", nil
	}
	j.find(warning, nil, "the database is near its quota: "+describe(groupBy(full, func(m *member) string {
		s := m.state
		return fmt.Sprintf("%d%% (%d%% in use)", 100*s.size/s.quota, 100*s.inUse/s.quota)
	})), fix, commands...)
}

// slowFsyncs checks the 99th percentile of the member's WAL fsyncs. problem describes the slow fsyncs if that
// percentile is above limit and at least slowFsyncsMin fsyncs were slow, and is empty otherwise. measured is false if
// there was no fsync at all. early is true if there were too few slow fsyncs to be sure of the problem.
func (m *member) slowFsyncs(limit time.Duration) (problem string, measured, early bool) {
	const name = "etcd_disk_wal_fsync_duration_seconds"
	slow, total := slower(m.metrics.first(name), limit)
	period, early := "since its start", slow < slowFsyncsEverMin
	if s, t := slower(m.earlier.metrics.first(name), limit); t > 0 && total >= t+recentFsyncsMin && slow >= s {
		slow, total, period, early = slow-s, total-t, "just now", false
	}
	if slow >= slowFsyncsMin && 100*slow > total {
		problem = fmt.Sprintf("%d of %d WAL fsyncs %s took over %s", slow, total, period, limit)
	}
	return problem, total > 0, early
}

func (j *diagnosis) disk() {
	fast := filter(j.members, func(m *member) bool {
		problem, measured, _ := m.slowFsyncs(j.limits.fsync)
		return m.serves() && measured && problem == "" && !m.diskFull() && !j.stalled(m)
	})
	for _, m := range j.scraped() {
		if m.diskFull() {
			fix, commands := j.freeDisk(m)
			j.find(critical, m, "its disk is full", fix, commands...)
		}
		if j.findStall(m) {
			continue
		}
		const fix = "Put its --wal-dir on a faster or less busy disk."
		switch problem, measured, early := m.slowFsyncs(j.limits.fsync); {
		case !measured:
			j.skip(m, "no fsync has been measured yet")
		case problem != "" && early:
			j.skip(m, problem+", too few to judge its disk")
		case problem != "" && m.leads() && len(fast) > 0 && !j.diverged():
			j.find(warning, m, problem, fix+" Until then, let "+fast[0].Name+" lead.",
				j.command(m, "move-leader", fast[0].ID))
		case problem != "":
			j.find(warning, m, problem, fix)
		}
	}
}

// freeDisk returns the advice for a member whose disk is full.
//
// Deleting keys and compacting is the last resort, because it costs keys and history. It also helps only if the member
// can still receive the deletion, and has only a small backlog of unapplied entries. While a majority of the voters has
// free space, the cluster goes on writing and that backlog keeps growing. So the advice for that case is to replace the
// member.
func (j *diagnosis) freeDisk(m *member) (fix string, commands []string) {
	fix = "Free space on the volumes of --data-dir and --wal-dir. Writes then resume by themselves."
	server := j.server()
	if server == nil || j.diverged() || len(j.alarmed("CORRUPT")) > 0 {
		return fix, nil
	}
	spacious := filter(j.members, func(o *member) bool { return o.serves() && !o.diskFull() })
	if len(spacious) >= j.majority() {
		return fix + " Or replace it, one member at a time: stop it, remove it, start it on a larger volume with " +
				"empty directories and the settings that the second command prints, and promote it if it was a voter.",
			j.replace(m, spacious[0])
	}
	if !m.serves() || m.metrics.number("troupe_raft_log_full") > 0 {
		return fix, nil
	}
	fix += " Only if you cannot, make space inside the database with the commands below: from a directory on " +
		"another disk, save a backup. Delete the keys that you can spare (see `troupectl keyspace`), and compact, which " +
		"discards all history. If the compaction times out, delete the keys that were written last " +
		"and compact again." + keepForRevert
	return fix, []string{j.saveBackup(server), j.command(m, "compact", "--physical", "current")}
}

func (m *member) diskFull() bool {
	return m.metrics.number("troupe_store_disk_full")+m.metrics.number("troupe_raft_log_full") > 0
}

func (j *diagnosis) backups() {
	j.check.Status = notApplicable
	scraped := j.scraped()
	j.continuousBackup(scraped)
	for _, m := range scraped {
		interval := m.metrics.number("troupe_backup_interval_seconds")
		if interval == 0 {
			continue
		}
		j.check.Status = passed
		age, problem := m.metrics.number("troupe_backup_age_seconds"), "its latest scheduled backup failed"
		if m.metrics.number("troupe_backup_failing") == 0 {
			if age <= 2*interval+time.Minute.Seconds() {
				continue
			}
			problem = "its scheduled backup is overdue"
		}
		j.find(warning, m, fmt.Sprintf("%s; none has succeeded for %s", problem, time.Duration(age)*time.Second),
			"Check the space and permissions of its --backup-dir; its log has the reason. Take a backup now:",
			j.saveBackup(m))
	}
	// Having no backup is only a note and not a finding, because a job outside the cluster may take snapshots.
	if j.check.Status == notApplicable && len(j.check.Skipped) == 0 {
		j.report.NoBackup = true
		j.note("no member has --backup-url or --backup-dir: set one, unless something else saves snapshots")
	}
}

// saveBackup returns the command that saves a snapshot of m.
func (f facts) saveBackup(m *member) string {
	return f.command(m, "snapshot", "save", f.now.UTC().Format("backup-20060102-150405-")+m.ID+".db")
}
