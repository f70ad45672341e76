package doctor

import (
	"time"

	"troupe/proto/archivehealth"
)

// archiveReport reads the metrics of a member with --backup-url.
func (m metrics) archiveReport() (r archivehealth.Report, configured bool) {
	seconds := func(name string) time.Duration { return time.Duration(m.number(name) * float64(time.Second)) }
	r = archivehealth.Report{
		Restorable:    m.number("troupe_archive_restorable") == 1,
		Revision:      int64(m.number("troupe_archive_revision")),
		Age:           seconds("troupe_archive_age_seconds"),
		FlushInterval: seconds("troupe_archive_flush_interval_seconds"),
		Writer:        m.number("troupe_archive_writer") == 1,
		Failing:       m.number("troupe_archive_failing") == 1,
	}
	return r, r.FlushInterval > 0
}

// continuousBackup is the part of the backups check that covers --backup-url, on voters and learners alike.
func (j *judgement) continuousBackup(scraped []*member) {
	var archiving []*member
	var reports []archivehealth.Member
	for _, m := range scraped {
		if r, configured := m.metrics.archiveReport(); configured {
			archiving, reports = append(archiving, m), append(reports, archivehealth.Member{Name: m.Name, Report: r})
		}
	}
	if len(archiving) == 0 {
		return
	}
	j.check.Status = passed
	switch s := archivehealth.Summarize(reports); {
	case s.Stale:
		fix := "Check that " + names(archiving) + " can write to --backup-url and keep up with the leader; " +
			"the server log has the reason."
		var commands []string
		if server := j.server(); server != nil { // a learner may refuse snapshots
			fix, commands = fix+" Take a backup now:", []string{j.saveBackup(server)}
		}
		j.find(critical, nil, "the continuous backup is stale: "+s.String(), fix, commands...)
	case s.Restorable:
		j.check.Note = "continuous backup: " + s.String()
	default:
		j.skip(nil, "continuous backup: "+s.String())
	}
	for i, m := range archiving {
		if reports[i].Failing {
			j.find(warning, m, "its latest attempt at the continuous backup failed"+m.describeOldestJob("archive"),
				"Check the route to its --backup-url, the credentials, and the space and permissions there; its log has "+
					"the reason. It retries by itself.")
		}
	}
}
