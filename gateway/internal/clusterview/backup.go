package clusterview

import (
	"strings"

	"troupe/proto/backuphealth"
)

// Backup is the state of the continuous backup. Its faults are not listed in View.Problems, because the cluster can
// serve without a backup.
type Backup struct {
	// Revision and AgeSeconds describe the newest restore point. Both are nil while there is none.
	Revision   *int64   `json:"revision"`
	AgeSeconds *float64 `json:"age_seconds"`
	Writer     *string  `json:"writer"`
	Stale      bool     `json:"stale"`
	// Incomplete is true if restore points that once existed have disappeared from the backup.
	Incomplete bool `json:"incomplete,omitempty"`
	// Failing names the members whose latest attempt to write the backup has failed.
	Failing []string `json:"failing"`
	// CheckAgeSeconds is the time since the backup was last found complete, if that is known.
	CheckAgeSeconds float64 `json:"check_age_seconds,omitempty"`
	// Line summarizes the fields above as one line of text.
	Line string `json:"-"`
}

// Warns reports whether the backup needs attention.
func (b *Backup) Warns() bool { return b.Stale || b.Incomplete || len(b.Failing) > 0 }

// describeBackup summarizes the members' backup reports. It returns nil if no member that responded has --backup-url.
func describeBackup(responses []*response) *Backup {
	var members []backuphealth.Member
	for _, a := range responses {
		if report := a.status.Backup; report != nil {
			members = append(members, backuphealth.Member{Name: Name(&a.member), Report: *report})
		}
	}
	if len(members) == 0 {
		return nil
	}
	s := backuphealth.Summarize(members)
	b := &Backup{Writer: known(s.Writer), Stale: s.Stale, Failing: s.Failing, Line: "Continuous backup"}
	if s.Restorable {
		b.Revision, b.AgeSeconds, b.CheckAgeSeconds = &s.Revision, new(s.Age.Seconds()), s.CheckAge.Seconds()
	}
	var warnings []string
	if s.Stale {
		warnings = append(warnings, "stale")
	}
	if len(s.Incomplete) > 0 {
		b.Incomplete = true
		warnings = append(warnings, "missing earlier moments")
	}
	if len(s.Failing) > 0 {
		warnings = append(warnings, "failing on "+strings.Join(s.Failing, ", "))
	}
	if b.Warns() {
		b.Line += " is " + strings.Join(warnings, " and ")
	}
	b.Line += ": " + s.String()
	return b
}
