// Package backuphealth judges a cluster's continuous backup by what its members report, so that the cluster page and
// troupectl doctor agree. The rules in docs/deploy/alerts.yaml have the same thresholds.
package backuphealth

import (
	"fmt"
	"time"
)

const (
	// A healthy age is under three flush intervals. staleMargin leaves time for a retry or for a standby to take over.
	staleFlushes = 3
	staleMargin  = time.Minute
	// firstBaseMax is generous because the first base of a large database may take an hour.
	firstBaseMax = 2 * time.Hour
)

// Report is what a member with --backup-url knows of the archive. Members send it to their peers.
type Report struct {
	// Restorable says that the archive's latest moment is this cluster's, and can be restored with the member's keys.
	Restorable bool `json:"restorable"`
	// Revision and Age are those of the newest restorable moment. Without one, Age is how long the member has waited.
	Revision      int64         `json:"revision"`
	Age           time.Duration `json:"ageNanos"`
	FlushInterval time.Duration `json:"flushIntervalNanos"`
	// CheckAge is the time since a listing last found the base and all segments after it. Whatever was deleted since
	// does not show in Restorable yet. It is 0 unless Restorable is set, and from versions before 0.4.
	CheckAge time.Duration `json:"checkAgeNanos,omitempty"`
	// Incomplete says that moments are gone which the member has seen to be restorable, and which have not expired.
	Incomplete bool `json:"incomplete,omitempty"`
	// Keys are the IDs of the member's --backup-encrypt-to, separated by spaces. Versions before 0.13 send none.
	Keys string `json:"keys,omitempty"`
	// KeysInForce are the IDs of the keys that it encrypts to, which may be those of other members.
	KeysInForce string `json:"keysInForce,omitempty"`
	// Writer says that this member wrote the last segment it knows of.
	Writer bool `json:"writer"`
	// Failing says that its latest attempt at a segment, a base or pruning failed.
	Failing bool `json:"failing"`
	// Cause and Reason say why it is failing. Version 0.2 sends neither.
	Cause  Cause  `json:"cause,omitempty"`
	Reason string `json:"reason,omitempty"`
}

// Cause is the culprit of a failure.
type Cause string

// The causes.
const (
	// Store is an object store that fails or refuses requests.
	Store Cause = "store"
	// Lost is an object store that no longer holds what it has accepted.
	Lost Cause = "lost"
	// Keys is a --backup-encrypt-to that differs from the archive's.
	Keys Cause = "keys"
	// Disk is the member's own disk, which lacks space.
	Disk Cause = "disk"
	// Source is a member that cannot give its data: it lags, lacks a quorum, or cannot read its files.
	Source Cause = "member"
	// Owner is an archive that belongs to another cluster.
	Owner Cause = "owner"
	// Timelines is an archive in which another history could be, or is, the latest.
	Timelines Cause = "histories"
)

// PauseReason is a part of the Reason of a restored cluster that waits to inherit the archive. troupectl apply tells
// that pause from a failure by these words, also for older releases, so they must stay as they are.
const PauseReason = "If that stays silent, this cluster's backup begins at"

// Causes lists them all.
func Causes() []Cause { return []Cause{Store, Lost, Keys, Disk, Source, Owner, Timelines} }

func (r Report) recent() bool { return r.Age <= staleFlushes*r.FlushInterval+staleMargin }
func (r Report) fresh() bool  { return r.Restorable && r.recent() }

// Member is a member's name and its report.
type Member struct {
	Name string
	Report
}

// Summary is the state of the archive for the whole cluster.
type Summary struct {
	// Restorable, Revision and Age are those of the freshest report, or of the longest wait if nothing is restorable.
	Restorable bool
	Revision   int64
	Age        time.Duration
	// CheckAge is from the same report, because members may have separate archives. It is 0 if unknown.
	CheckAge time.Duration
	// Stale says that the newest restorable moment is too old, or that the first one is overdue.
	Stale bool
	// Writer is the member that wrote that moment, or empty if it did not report.
	Writer string
	// Failing names the members whose latest attempt failed.
	Failing []string
	// Incomplete names those that miss earlier moments. One is enough, because a member that is new has seen none.
	Incomplete []string
}

// Summarize combines one or more reports. The freshest counts, because a standby may lag or be cut off from the store.
func Summarize(members []Member) Summary {
	s, fresh := Summary{Failing: []string{}}, false
	var known, recent bool // after a gap, a member knows a moment that it no longer vouches for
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
		// A former writer that cannot read the store does not know that another has taken over.
		if m.Writer && m.Restorable && m.Revision >= s.Revision && m.fresh() == fresh {
			s.Writer = m.Name
		}
	}
	return s
}

// String says what was confirmed and when, such as
// "reached revision 1234, 2s ago (written by m2); last found complete 4m0s ago".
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
