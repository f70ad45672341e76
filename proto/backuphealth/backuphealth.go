// Package backuphealth evaluates the health of a cluster's continuous backup from its members' reports. The
// /debug/cluster page and troupectl doctor both use it, so that they agree. The rules in docs/deploy/alerts.yaml have
// the same thresholds.
package backuphealth

import (
	"fmt"
	"time"
)

const (
	// In a healthy backup, the newest restore point is less than staleFlushes flush intervals old. The backup counts as
	// stale only after staleMargin more, which leaves time for a retry or for another member to take over.
	staleFlushes = 3
	staleMargin  = time.Minute
	// firstBaseMax is how long a backup may have no restore point before it counts as stale. It is generous because the
	// first base backup of a large database may take an hour.
	firstBaseMax = 2 * time.Hour
)

// Report is the state of the continuous backup as one member with --backup-url sees it. Members send it to their peers.
type Report struct {
	// Restorable is set if the backup's latest restore point belongs to this cluster, and can be restored with the
	// member's keys.
	Restorable bool `json:"restorable"`
	// Revision and Age describe the newest restore point. If there is none, Age is how long the member has waited for one.
	Revision      int64         `json:"revision"`
	Age           time.Duration `json:"ageNanos"`
	FlushInterval time.Duration `json:"flushIntervalNanos"`
	// CheckAge is the time since a listing of the object store last showed the base backup and all log segments after it.
	// Objects that were deleted since then do not affect Restorable yet. CheckAge is 0 if Restorable is false, and in
	// reports from versions before 0.4.
	CheckAge time.Duration `json:"checkAgeNanos,omitempty"`
	// Incomplete is set if restore points that the member has seen earlier are gone, although they have not expired.
	Incomplete bool `json:"incomplete,omitempty"`
	// Keys are the IDs of the member's --backup-encrypt-to, separated by spaces. Versions before 0.13 send none.
	Keys string `json:"keys,omitempty"`
	// KeysInForce are the IDs of the keys that the member encrypts to. They may be other members' keys instead of its own.
	KeysInForce string `json:"keysInForce,omitempty"`
	// Writer is set if this member wrote the last log segment that it has seen.
	Writer bool `json:"writer"`
	// Failing is set if the member's latest attempt to write a log segment, to take a base backup, or to prune has failed.
	Failing bool `json:"failing"`
	// Cause and Reason explain the failure if Failing is set. Version 0.2 sends neither.
	Cause  Cause  `json:"cause,omitempty"`
	Reason string `json:"reason,omitempty"`
}

// Cause classifies a failure of the continuous backup by what is at fault.
type Cause string

// The causes.
const (
	// Store means that the object store fails or rejects requests.
	Store Cause = "store"
	// Lost means that objects that the object store has accepted are gone.
	Lost Cause = "lost"
	// Keys means that --backup-encrypt-to differs from the keys of the existing backup.
	Keys Cause = "keys"
	// Disk means that the member's own disk lacks space.
	Disk Cause = "disk"
	// Source means that the member cannot supply its data, because it lags, has no quorum, or cannot read its files.
	Source Cause = "member"
	// Owner means that the backup belongs to another cluster.
	Owner Cause = "owner"
	// Timelines means that the backup's latest restore point belongs, or may belong, to another timeline than this
	// cluster's.
	Timelines Cause = "histories"
)

// PauseReason is a part of Report.Reason while a restored cluster waits to take over the backup of the original
// cluster. troupectl apply looks for this text to tell that pause from a failure, also in reports from older releases.
// So the text must not change.
const PauseReason = "If that stays silent, this cluster's backup begins at"

// Causes returns all values of Cause.
func Causes() []Cause { return []Cause{Store, Lost, Keys, Disk, Source, Owner, Timelines} }

func (r Report) recent() bool { return r.Age <= staleFlushes*r.FlushInterval+staleMargin }
func (r Report) fresh() bool  { return r.Restorable && r.recent() }

// Member is a member's name and its report.
type Member struct {
	Name string
	Report
}

// Summary is the state of the continuous backup for the whole cluster.
type Summary struct {
	// Restorable, Revision and Age come from the report with the newest restore point. If no report is Restorable, Age is
	// the longest time that any member has waited.
	Restorable bool
	Revision   int64
	Age        time.Duration
	// CheckAge comes from the same report as Revision, because members may write separate backups. It is 0 if unknown.
	CheckAge time.Duration
	// Stale is set if the newest restore point is too old, or if the first restore point is overdue.
	Stale bool
	// Writer is the member that wrote the newest restore point, or empty if that member did not report.
	Writer string
	// Failing names the members whose latest attempt failed.
	Failing []string
	// Incomplete names the members that report missing restore points. One such report is enough to show a loss, because a
	// new member never saw the earlier restore points and so cannot miss them.
	Incomplete []string
}

// Summarize combines the reports of one or more members. The report with the newest restore point counts, because a
// member that is not writing the backup may lag or be cut off from the object store.
func Summarize(members []Member) Summary {
	s, fresh := Summary{Failing: []string{}}, false
	// After a gap in the backup, a member still reports its last Revision, although Restorable is false.
	var known, recent bool
	for _, m := range members {
		known, recent = known || m.Revision > 0, recent || m.Revision > 0 && m.recent()
		switch {
		case m.Restorable && (!s.Restorable || m.Age < s.Age):
			s.Restorable, s.Revision, s.Age, s.CheckAge = true, m.Revision, m.Age, m.CheckAge
		case !s.Restorable:
			s.Age = max(s.Age, m.Age)
		}
		if m.Failing {
			s.Failing = append(s.Failing, m.Name)
		}
		if m.Incomplete {
			s.Incomplete = append(s.Incomplete, m.Name)
		}
		fresh = fresh || m.fresh()
	}
	s.Stale = !fresh && (s.Restorable || known && !recent || s.Age > firstBaseMax)
	for _, m := range members {
		// A former writer that cannot read the object store still reports Writer after another member has taken over.
		if m.Writer && m.Restorable && m.Revision >= s.Revision && m.fresh() == fresh {
			s.Writer = m.Name
		}
	}
	return s
}

// String describes the newest restore point and the last check for completeness, such as "reached revision 1234, 2s ago
// (written by m2); last found complete 4m0s ago".
func (s Summary) String() string {
	age := s.Age.Round(time.Second)
	if !s.Restorable {
		return fmt.Sprintf("no complete base is known yet, after %s", age)
	}
	text := fmt.Sprintf("reached revision %d, %s ago", s.Revision, age)
	if s.Writer != "" {
		text += " (written by " + s.Writer + ")"
	}
	if s.CheckAge == 0 {
		return text + "; last found complete at an unknown time"
	}
	return fmt.Sprintf("%s; last found complete %s ago", text, s.CheckAge.Round(time.Second))
}
