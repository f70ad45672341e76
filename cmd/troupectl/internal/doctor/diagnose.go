package doctor

import (
	"cmp"
	"slices"
	"strings"
	"time"
)

// limits are the thresholds of the checks.
type limits struct {
	lag                             uint64
	quotaPercent                    uint
	fsync, peerLatency, certificate time.Duration
	wait, pause                     time.Duration
}

// diagnosis is the working state of one call of diagnose.
type diagnosis struct {
	facts
	limits limits
	report report
	check  check // the check in progress
}

// diagnose runs all checks on the facts, and returns the report. It is a pure function: it does no I/O and reads no
// clock.
func diagnose(f facts, l limits) report {
	j := &diagnosis{facts: f, limits: l, report: report{Findings: []finding{}}}
	for _, m := range f.members {
		j.report.Members = append(j.report.Members, summarize(m))
	}
	for _, c := range []struct {
		name string
		run  func()
	}{
		{"members", j.reachability}, {"quorum", j.quorum}, {"lag", j.lag}, {"hash", j.hashes}, {"alarms", j.alarms},
		{"quota", j.quota}, {"disk", j.disk}, {"peers", j.peers}, {"configuration", j.configuration},
		{"version", j.versions}, {"certificates", j.certificates}, {"backups", j.backups}, {"jobs", j.jobs},
		{"pauses", j.pauses}, {"load", j.contention}, {"damage", j.damage}, {"migration", j.migration},
	} {
		j.check = check{Name: c.name, Status: passed}
		before := len(j.report.Findings)
		if f.listError != "" {
			j.skip(nil, "no member list, so only the given endpoints were examined")
		}
		if f.unformed() {
			j.runUnformed(c.run)
		} else {
			c.run()
		}
		if len(j.report.Findings) > before {
			j.check.Status = failed
		} else if len(j.check.Skipped) > 0 {
			j.check.Status = incomplete
		}
		j.report.Checks = append(j.report.Checks, j.check)
	}
	slices.SortStableFunc(j.report.Findings, func(a, b finding) int { return cmp.Compare(a.Severity, b.Severity) })
	return j.report
}

// find records a finding about a member, or about the cluster if m is nil.
func (j *diagnosis) find(s severity, m *member, problem, fix string, commands ...string) {
	f := finding{Check: j.check.Name, Severity: s, Problem: problem, Fix: fix, Commands: commands}
	if m != nil {
		f.Member = m.Name
	}
	j.report.Findings = append(j.report.Findings, f)
}

// note adds text to the current check's note. A note is shown to the user, but does not make the check fail.
func (j *diagnosis) note(text string) {
	j.check.Note = strings.TrimPrefix(j.check.Note+"; "+text, "; ")
}

// skip records what the current check could not examine.
func (j *diagnosis) skip(m *member, reason string) {
	if m != nil {
		reason = m.Name + ": " + reason
	}
	j.check.Skipped = append(j.check.Skipped, reason)
}

// reachableMembers returns the members whose status or metrics could be read. It records each other member as skipped
// by the current check.
func (j *diagnosis) reachableMembers() []*member {
	return filter(j.members, func(m *member) bool {
		if !m.reachable() {
			j.skip(m, "no answer")
		}
		return m.reachable()
	})
}

// scraped returns the members whose metrics could be read. It records each other member as skipped by the current
// check.
func (j *diagnosis) scraped() []*member {
	return filter(j.reachableMembers(), func(m *member) bool {
		if m.metrics == nil {
			j.skip(m, "no metrics: "+m.metricsError)
		}
		return m.metrics != nil
	})
}
