package recoverycmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/internal/backup/replay"
	"troupe/cmd/troupectl/internal/cli"
)

type verifyReport struct {
	Valid bool `json:"valid"`
	backupReport
	// Compared counts the base backups that were found to equal the result of replaying the log from an earlier base
	// backup.
	Compared int `json:"bases_compared"`
}

func (r verifyReport) conclusion() string {
	text := "The backup is valid: every base above was restored, and the log after it replayed"
	if r.Compared > 0 {
		text += fmt.Sprintf("; later bases that equal the replay: %d", r.Compared)
	}
	return text
}

func verifyCommand(e *cli.Env) *cobra.Command {
	var src source
	var temp scratch
	var maxAge time.Duration
	cmd := &cobra.Command{
		Use: "verify", Short: "Read and replay the whole backup", Args: cli.Args(0, 0),
		Long: "Reads every object of every span, replays the log, and compares the keys, leases and users with each\n" +
			"later base. It reports all faults, and exits with 1 if there is one or the latest moment cannot be restored.",
		Example: "  troupectl backup verify --url /backups --max-age 5m",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if cmd.Flags().Changed("max-age") && maxAge <= 0 {
				return errors.New("--max-age must be positive")
			}
			began := time.Now()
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
			result := errors.Join(append(failures, s.checkLatest(r.Latest, began, maxAge))...)
			r.Valid = result == nil
			return errors.Join(result, cli.Print(e, r, func(w io.Writer) {
				r.printChains(w)
				if r.Valid {
					fmt.Fprintln(w, r.conclusion())
				}
			}))
		},
	}
	src.addFlags(cmd)
	temp.addFlag(cmd)
	cmd.Flags().Func("max-age",
		"Fail if the latest moment is older than this `duration` (5m, 1d) at the start; an idle cluster adds one a minute",
		func(text string) (err error) {
			maxAge, err = replay.ParseDuration(text)
			return err
		})
	return cmd
}

func (s *session) verify(ctx context.Context, database string) (r verifyReport, failures []error, err error) {
	if r.backupReport, err = s.report(ctx, math.MaxInt); err != nil {
		return r, nil, err
	}
	if r.OwnerError != "" {
		failures = append(failures, errors.New(r.OwnerError))
	}
	if loss := continuous.UnacceptedLoss(s.chains); loss != nil {
		failures = append(failures, fmt.Errorf("the members report that restorable moments up to %s have vanished from "+
			"the backup\n  if its store is not mounted or objects were moved, put them back; otherwise accept the loss with "+
			"`troupectl backup base`", loss.Until.UTC().Format(time.RFC3339)))
	}
	for i, c := range s.chains {
		result, err := s.Verify(ctx, c, database)
		if err != nil {
			return r, nil, err
		}
		r.Chains[i].Faults, r.Compared = texts(result.Faults), r.Compared+result.Compared
		if len(result.Faults) > 0 {
			failures = append(failures, s.chainFailure(c, &result))
		}
	}
	return r, failures, nil
}

// chainFailure returns the error for a chain (a series of base backups and log segments) in which verification has
// found faults. The chain may belong to an earlier timeline, such as the cluster before a restore. In that case the
// error advises deleting the chain, provided that the newest timeline is unambiguous and can be restored. Members never
// prune earlier timelines, so these faults remain until the user does that.
func (s *session) chainFailure(c *continuous.Chain, v *replay.Verification) error {
	problem := fmt.Sprintf("has faults (%d); the first", len(v.Faults))
	if v.LacksKey() {
		problem = "cannot be checked with these keys"
	}
	err := fmt.Errorf("chain %s %s: %w\n  %s", c.Name, problem, v.Faults[0], v.Advice(c.Name))
	newest, ambiguous := replay.Newest(continuous.Timelines(s.chains))
	if ambiguous == nil && !slices.Contains(newest, c) && replay.CheckLatest(newest) == nil {
		return fmt.Errorf("%w\n  it precedes the current history, which does not need it, and stays until you delete its "+
			"directory; --chain checks another chain alone", err)
	}
	return err
}

// checkLatest returns an error if the latest restore point cannot be restored, or is older than maxAge (--max-age). A
// maxAge of 0 skips the age check.
func (s *session) checkLatest(latest *latestReport, now time.Time, maxAge time.Duration) error {
	if _, err := replay.Latest(s.chains); err != nil || maxAge == 0 {
		return err
	}
	return checkAge(latest.RestorePoint, now, maxAge)
}

func checkAge(m continuous.RestorePoint, now time.Time, maxAge time.Duration) error {
	switch age := now.Sub(m.Time).Round(time.Second); {
	case age > maxAge:
		return fmt.Errorf("the latest moment, %s, is %v old, and --max-age is %v", describe(m), age, maxAge)
	case time.Until(m.Time) > max(maxAge, continuous.ClockTolerance):
		return fmt.Errorf("the latest moment, %s, is in the future, so its age is unknown: check the clocks", describe(m))
	}
	return nil
}
