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

// Result is a report for another command to show.
type Result struct {
	Findings []Finding
	Checks   []Check
	// Summary is the report's last line if there are no findings.
	Summary string
}

// Finding is a problem with its fix.
type Finding struct {
	Severity, Check, Subject, Problem, Fix string
	// Steps has the commands and choices, as doctor prints them.
	Steps string
}

// Check is the outcome of one check.
type Check struct {
	Name, Status, Note string
	Skipped            []string
}

// Examine runs the checks with their default limits. Suggested commands repeat the connection flags of cmd. Comparing
// hashes reads every member's whole database.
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
		if c.Name == "hash" && !compareHashes && len(c.Skipped) > 0 { // the report names a flag that the caller lacks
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

// captureReport runs the doctor command in the place of another, so that both always make the same checks.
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
	if err := doctor.RunE(&running, nil); output.Len() == 0 { // after a report, the error only repeats it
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
