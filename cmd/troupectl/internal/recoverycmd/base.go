package recoverycmd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"troupe/cmd/troupectl/internal/cli"
	"troupe/proto/backuphealth"
)

// baseTimeout replaces the default --command-timeout, because a base backup of a large database may take an hour.
const baseTimeout = 2 * time.Hour

func baseCommand(e *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use: "base", Short: "Make a running member take a base now", Args: cli.Args(0, 0),
		Long: "Asks each of --endpoints in turn, until one has stored a new base in its --backup-url. It waits up to two\n" +
			"hours, or --command-timeout; the member goes on without it. It needs the root role.\n" +
			"If the backup has lost earlier moments, this accepts that, and ends the report of doctor and the alert.",
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			var failures []error
			for _, endpoint := range e.Endpoints() {
				base, err := takeBase(cmd.Context(), e, endpoint)
				if err == nil {
					return cli.Print(e, base, func(w io.Writer) {
						fmt.Fprintf(w, "Saved a base of revision %d at %s in chain %s\n", base.Revision, localTime(base.Time),
							cli.Text(base.Chain))
					})
				}
				failures = append(failures, err)
				if cmd.Context().Err() != nil {
					break
				}
			}
			return errors.Join(failures...)
		},
	}
}

func takeBase(ctx context.Context, e *cli.Env, endpoint string) (base backuphealth.Base, err error) {
	// First check with a quick request that the member responds, before waiting for up to baseTimeout.
	status, err := e.Get(ctx, endpoint, backuphealth.StatusPath)
	if err != nil {
		return base, err
	}
	ctx, cancel := e.TimeoutOr(ctx, baseTimeout)
	defer cancel()
	body, err := e.Post(ctx, endpoint, backuphealth.BasePath)
	if err == nil && (json.Unmarshal(body, &base) != nil || base.Chain == "") {
		err = fmt.Errorf("%s: the answer describes no base; check --endpoints", cli.Text(endpoint))
	}
	var before backuphealth.Report
	if err == nil && json.Unmarshal(status, &before) == nil && before.Incomplete {
		fmt.Fprintln(e.Err, "Warning: the backup had lost earlier moments. This base accepts that loss, so doctor and "+
			"`backup verify` no longer report it. `backup list` shows what can still be restored.")
	}
	return base, err
}
