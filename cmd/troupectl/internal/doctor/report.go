package doctor

import (
	"cmp"
	"fmt"
	"io"
	"strings"

	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/copies"
)

// severity is the severity of a finding. In alphabetical order, the worst comes first.
type severity string

const (
	critical severity = "critical"
	warning  severity = "warning"
)

type outcome string

const (
	passed        outcome = "passed"
	failed        outcome = "failed"
	incomplete    outcome = "incomplete"
	notApplicable outcome = "not applicable"
)

type report struct {
	Members  []summary `json:"members"`
	Checks   []check   `json:"checks"`
	Findings []finding `json:"findings"`
	// NoBackup is true if all members have responded, and none of them takes backups.
	NoBackup bool `json:"no_backup,omitempty"`
}

type summary struct {
	Name     string `json:"name"`
	ID       string `json:"id"`
	Endpoint string `json:"endpoint"`
	Role     string `json:"role"`
	Version  string `json:"version"`
}

type check struct {
	Name    string   `json:"name"`
	Status  outcome  `json:"status"`
	Skipped []string `json:"skipped,omitempty"`
	// Note is a fact worth showing that is not a problem.
	Note string `json:"note,omitempty"`
}

type finding struct {
	Check    string   `json:"check"`
	Severity severity `json:"severity"`
	Member   string   `json:"member,omitempty"`
	Problem  string   `json:"problem"`
	Fix      string   `json:"fix"`
	Commands []string `json:"commands,omitempty"`
	// Logs describes how far the members' logs reach, in a cluster without a quorum. Steps are what the operator does
	// before Commands and Choices.
	Logs  string     `json:"logs,omitempty"`
	Steps []cli.Step `json:"steps,omitempty"`
	// Choices are the ways to continue without a quorum, the best first. They are printed after Commands.
	Choices []copies.Choice `json:"choices,omitempty"`
}

func summarize(m *member) summary {
	s := summary{Name: m.Name, ID: m.ID, Endpoint: m.Printed(m.endpoint), Role: "unreachable"}
	switch {
	case !m.reachable():
		return s
	case m.Learner:
		s.Role = "learner"
	case m.leads():
		s.Role = "leader"
	case m.follows():
		s.Role = "follower"
	default:
		s.Role = "no leader"
	}
	s.Version = m.release()
	return s
}

func (r report) checksWith(status outcome) (names []string) {
	for _, c := range r.Checks {
		if c.Status == status {
			names = append(names, c.Name)
		}
	}
	return names
}

func (r report) write(w io.Writer) {
	rows := [][]string{{"MEMBER", "ID", "ENDPOINT", "ROLE", "VERSION"}}
	for _, m := range r.Members {
		rows = append(rows, []string{m.Name, m.ID, m.Endpoint, m.Role, m.Version})
	}
	cli.Table(w, rows)
	for _, f := range r.Findings {
		_, _ = fmt.Fprintf(w, "\n%s [%s] %s: %s\n  %s\n", strings.ToUpper(string(f.Severity)), f.Check,
			cli.Text(cmp.Or(f.Member, "cluster")), cli.Text(f.Problem), cli.Text(f.Fix))
		cli.PrintSteps(w, "  ", f.Steps)
		for _, command := range f.Commands {
			_, _ = fmt.Fprintln(w, "    "+printable(command))
		}
		if f.Logs != "" {
			_, _ = fmt.Fprintln(w, "  "+cli.Text(f.Logs))
		}
		if len(f.Choices) > 0 {
			_, _ = fmt.Fprintln(w, "  The choices that doctor sees, the best first:")
		}
		copies.Print(w, "  ", f.Choices, printable)
	}
	_, _ = fmt.Fprintln(w)
	var reasons []string
	checks := map[string][]string{}
	for _, c := range r.Checks {
		if c.Note != "" {
			_, _ = fmt.Fprintln(w, cli.Text(c.Note))
		}
		for _, reason := range c.Skipped {
			if checks[reason] == nil {
				reasons = append(reasons, reason)
			}
			checks[reason] = append(checks[reason], c.Name)
		}
	}
	for _, reason := range reasons {
		_, _ = fmt.Fprintf(w, "not checked [%s] %s\n", strings.Join(checks[reason], ", "), cli.Text(reason))
	}
	for _, status := range []outcome{notApplicable, passed} {
		if names := r.checksWith(status); len(names) > 0 {
			_, _ = fmt.Fprintf(w, "%s: %s\n", status, strings.Join(names, ", "))
		}
	}
	switch {
	case len(r.Findings) > 0:
	case r.NoBackup:
		_, _ = fmt.Fprintln(w, "No check failed, but no member takes backups.")
	case len(reasons) > 0:
		_, _ = fmt.Fprintln(w, "No check failed, but not everything was checked.")
	default:
		_, _ = fmt.Fprintln(w, "No problems found.")
	}
}
