package doctor

import (
	"fmt"
	"strings"
	"time"
)

const (
	lastCheckMetric = "troupe_database_last_check_timestamp_seconds"
	// checkAgeMax leaves room for two daily checks that did not finish.
	checkAgeMax = 72 * time.Hour
)

func (m *member) detached() bool {
	return value(m.metrics.find("troupe_member_state", "state", "detached")) == 1
}

// damage reports what the members know of their own files. One that waits for a repair is a finding of "members".
func (j *judgement) damage() {
	if first(j.members, func(m *member) bool { return m.metrics["troupe_data_damaged"] != nil }) == nil {
		j.check.Status = notApplicable
		return
	}
	var checked []string
	for _, m := range j.scraped() {
		if m.detached() {
			j.find(critical, m, "its files were deleted, moved or mounted over, so it accepts no writes",
				"It may hold the only copy of the data. Save that before you stop it; docs/damage.md has the next steps.",
				j.command(m, "snapshot", "save", "member-"+m.ID+".db"))
		}
		if m.metrics.number("troupe_damaged_files_kept") > 0 {
			j.find(warning, m, "has repaired itself, and keeps its damaged files aside",
				`Check its disk. Then remove "damaged" from its data directory, and any .*.damaged files from its WAL `+
					"directory. The files of two repairs prevent a third.")
		}
		seconds := m.metrics.number(lastCheckMetric)
		if seconds == 0 {
			j.skip(m, "it reports no full check of its database")
			continue
		}
		at := time.Unix(int64(seconds), 0).UTC()
		checked = append(checked, fmt.Sprintf("%s at %s", m.Name, at.Format(time.RFC3339)))
		if j.now.Sub(at) > checkAgeMax {
			j.find(warning, m, "has not completed a check of its database since "+at.Format(time.RFC3339),
				"Check its clock, and look for a stuck job. A restart checks all its files.", j.command(m, "top"))
		}
	}
	if len(checked) > 0 {
		j.note("last full check of the database: " + strings.Join(checked, ", "))
	}
}
