package archivecmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"troupe/cmd/internal/backup/archive"
	"troupe/cmd/troupectl/internal/cli"
)

type verifyReport struct {
	Valid  bool          `json:"valid"`
	Chains []chainReport `json:"chains"`
	// Compared counts the bases that equal the replay from an earlier one.
	Compared int `json:"bases_compared"`
}

func verifyCommand(e *cli.Env) *cobra.Command {
	var src source
	var temp scratch
	cmd := &cobra.Command{
		Use: "verify", Short: "Read and replay the whole backup", Args: cli.Args(0, 0),
		Long: "Reads every object of every span, replays the log, and compares the keys, leases and users with each\n" +
			"later base. It reports all faults, and exits with 1 if there is one.",
		RunE: func(cmd *cobra.Command, _ []string) error {
			s, err := src.open(cmd.Context(), e)
			if err != nil {
				return err
			}
			var r verifyReport
			var failures []error
			err = temp.use(cmd.Context(), func(database string) (err error) {
				defer s.bar.Clear()
				r, failures, err = s.verify(cmd.Context(), database)
				return err
			})
			if err != nil {
				return err
			}
			verdict := errors.Join(failures...)
			r.Valid = verdict == nil
			return errors.Join(verdict, cli.Print(e, r, func(w io.Writer) {
				if printChains(w, r.Chains); r.Valid {
					fmt.Fprintf(w, "The backup is valid; bases compared with the replay: %d\n", r.Compared)
				}
			}))
		},
	}
	src.addFlags(cmd)
	temp.addFlag(cmd)
	return cmd
}

func (s *session) verify(ctx context.Context, database string) (r verifyReport, failures []error, err error) {
	for _, c := range s.chains {
		verdict, err := s.Verify(ctx, c, database)
		if err != nil {
			return r, nil, err
		}
		report, err := s.report(ctx, c, verdict.Faults)
		if err != nil {
			return r, nil, err
		}
		r.Chains, r.Compared = append(r.Chains, report), r.Compared+verdict.Compared
		if n := len(verdict.Faults); n > 0 {
			failures = append(failures, fmt.Errorf("chain %s has faults (%d); the first: %w\n  %s", c.Name, n,
				verdict.Faults[0], verdict.Advice(c.Name)))
		}
	}
	if !slices.ContainsFunc(s.chains, func(c *archive.Chain) bool { return len(c.Spans) > 0 }) {
		failures = append(failures, errors.New("there is no complete base, so nothing can be restored"))
	}
	return r, failures, nil
}
