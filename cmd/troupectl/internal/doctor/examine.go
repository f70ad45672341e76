package doctor

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"strings"

	"github.com/spf13/cobra"

	"troupe/cmd/troupectl/internal/cli"
)

// Result is doctor's report in a form that another command can show.
type Result struct {
	Findings []Finding
	Checks   []Check
	// Summary is the report's last line if there are no findings.
	Summary string
}

// Finding is a problem with its fix.
type Finding struct {
	Severity, Check, Subject, Problem, Fix string
	// Steps contains the steps, commands and choices that follow the fix, as the text that doctor prints.
	Steps string
}

// Check is the outcome of one check.
type Check struct {
	Name, Status, Note string
	Skipped            []string
}

// Examine runs doctor's checks with their default limits. The commands that the result suggests repeat the connection
// flags of cmd. The members' hashes are compared only if compareHashes is true, because that reads every member's whole
// database.
func Examine(ctx context.Context, cmd *cobra.Command, e *cli.Env, find FindMembers, debugEndpoints []string,
	compareHashes bool,
) (Result, error) {
	r, err := captureReport(ctx, *cmd, e, find, debugEndpoints, compareHashes)
	if err != nil {
		return Result{}, err
	}
	var result Result
	for _, f := range r.Findings {
		_, steps, _ := strings.Cut(report{Findings: []finding{f}}.text(), "\n  "+cli.Text(f.Fix)+"\n")
		result.Findings = append(result.Findings, Finding{
			Severity: string(f.Severity), Check: f.Check, Subject: cmp.Or(f.Member, "cluster"),
			Problem: f.Problem, Fix: f.Fix, Steps: steps,
		})
	}
	for _, c := range r.Checks {
		// The report gives --hash-timeout as the reason, but the calling command has no such flag.
		if c.Name == "hash" && !compareHashes && len(c.Skipped) > 0 {
			c.Skipped = []string{"you have not asked to compare hashes"}
		}
		result.Checks = append(result.Checks, Check{c.Name, string(c.Status), c.Note, c.Skipped})
	}
	if len(r.Findings) == 0 {
		text := r.text()
		result.Summary = text[strings.LastIndexByte(text, '\n')+1:]
	}
	return result, nil
}

// captureReport runs the real doctor command with the global flags of the running command, and parses doctor's JSON
// output. That way, Examine and `troupectl doctor` always make the same checks.
func captureReport(ctx context.Context, running cobra.Command, e *cli.Env, find FindMembers, debugEndpoints []string,
	compareHashes bool,
) (r report, err error) {
	var output bytes.Buffer
	doctor := newCommand(e.WithJSONOutput(&output), find)
	if err := doctor.Flags().Set("debug-endpoints", strings.Join(debugEndpoints, ",")); err != nil {
		return r, err
	}
	if !compareHashes {
		if err := doctor.Flags().Set("hash-timeout", "0"); err != nil {
			return r, err
		}
	}
	running.SetContext(ctx)
	if err := doctor.RunE(&running, nil); output.Len() == 0 { // with a report, err only lists the failed checks
		return r, err
	}
	err = json.Unmarshal(output.Bytes(), &r)
	return r, err
}

func (r report) text() string {
	var text strings.Builder
	r.write(&text)
	return strings.TrimRight(text.String(), "\n")
}
