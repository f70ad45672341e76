package recoverycmd

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/internal/backup/replay"
	"troupe/cmd/troupectl/internal/cli"
)

func listCommand(e *cli.Env) *cobra.Command {
	var src source
	cmd := &cobra.Command{
		Use: "list", Short: "Show the spans of time that can be restored", Args: cli.Args(0, 0),
		Long: "Shows the spans that can be restored, what \"latest\" means, and which times are doubtful. It reads only\n" +
			"listings and a few headers, and needs no key. `troupectl backup verify` checks the data.",
		RunE: func(cmd *cobra.Command, _ []string) error {
			s, err := src.open(cmd.Context(), e)
			if err != nil {
				return err
			}
			r, err := s.report(cmd.Context(), replay.QuickScanMax)
			if err != nil {
				return err
			}
			return cli.Print(e, r, r.print)
		},
	}
	src.addFlags(cmd)
	return cmd
}

// report describes the chains of the backup. scanMax limits how many segment headers are read, as described at
// continuous.Backup.ReadRuns.
func (s *session) report(ctx context.Context, scanMax int) (r backupReport, err error) {
	chronologies := map[*continuous.Chain]continuous.Chronology{}
	origins := map[*continuous.Chain]continuous.Origin{}
	for _, h := range continuous.Timelines(s.chains) {
		chronology, err := s.Chronology(ctx, h, scanMax)
		if err != nil {
			return r, err
		}
		for _, c := range h {
			chronologies[c], origins[c] = chronology, h.Origin()
		}
	}
	for _, c := range s.chains {
		report := newChainReport(c, chronologies[c], origins[c].Kind)
		if report.Encryption, err = s.encryption(ctx, c); err != nil {
			return r, err
		}
		report.Encrypted = report.Encryption == "yes"
		r.Chains = append(r.Chains, report)
	}
	owner, err := s.Backup.RecordedOwner(ctx)
	if err != nil {
		return r, err
	}
	if owner.Damage != nil {
		r.OwnerError = owner.Damage.Error()
	} else {
		r.Owner = owner.Newest()
	}
	if plan, err := s.Choose(ctx, s.chains, replay.Target{}); err != nil {
		r.LatestError = err.Error()
	} else {
		chain, last := plan.End()
		end := s.lastEntry(chain, last)
		r.Latest = &latestReport{chain, last, end.Index, end.Term}
	}
	return r, nil
}

// encryption reports whether a chain, one unbroken series of base backups and log segments, is encrypted: "no",
// "partly", "unchecked" or "yes". It returns "yes" only if no object of the chain is known to hold plaintext, and no
// segment was left unchecked.
func (s *session) encryption(ctx context.Context, c *continuous.Chain) (string, error) {
	var encrypted, plain bool
	for _, run := range c.Runs {
		encrypted, plain = encrypted || run.Encrypted, plain || run.Plain
	}
	for _, span := range c.Spans {
		for _, base := range span.Bases {
			is, err := s.Backup.Encrypted(ctx, base)
			if err == nil {
				encrypted, plain = encrypted || is, plain || !is
			} else if !continuous.Unusable(err) {
				return "", err
			}
		}
	}
	switch {
	case !encrypted:
		return "no", nil
	case plain:
		return "partly", nil
	case c.RunsIncomplete:
		return "unchecked", nil
	}
	return "yes", nil
}

func (r backupReport) print(w io.Writer) {
	r.printChains(w)
	if r.Owner != "" && slices.ContainsFunc(r.Chains, func(c chainReport) bool { return c.Cluster != r.Owner }) {
		fmt.Fprintln(w, "The backup belongs to cluster", cli.Text(r.Owner))
	}
	if r.OwnerError != "" {
		fmt.Fprintln(w, "Warning:", cli.Lines(r.OwnerError))
	}
	if r.Latest == nil {
		fmt.Fprintln(w, "A restore of the latest moment would fail:", cli.Lines(r.LatestError))
	} else if len(r.Chains) > 1 {
		fmt.Fprintf(w, "The latest moment is %s, in %s\n", describe(r.Latest.RestorePoint), r.Latest.Chain)
	}
}
