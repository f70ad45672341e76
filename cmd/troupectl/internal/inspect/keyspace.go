package inspect

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"troupe/cmd/troupectl/internal/cli"
)

// scanTimeout replaces the default --command-timeout for keyspace: a million keys take about ten seconds.
const scanTimeout = 10 * time.Minute

// Keyspace returns the keyspace command.
func Keyspace(e *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "keyspace [PREFIX]", Short: "Show which key prefixes and keys use the most space",
		Args: cli.Args(0, 1), ValidArgsFunction: cobra.NoFileCompletions,
	}
	depth := cmd.Flags().Int("depth", 2,
		"path segments per prefix, counted from the start of the key; with a PREFIX, one level below it unless given")
	top := cmd.Flags().Int("top", 50, "number of prefixes to list")
	flat := cmd.Flags().Bool("flat", false, "split the keys that have no / after PREFIX by their next word")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if *depth < 1 || *depth > 16 || *top < 1 || *top > 1000 {
			return errors.New("--depth must be from 1 to 16, and --top from 1 to 1000")
		}
		query := url.Values{"top": {strconv.Itoa(*top)}, "within": args}
		if cmd.Flags().Changed("depth") {
			query.Set("depth", strconv.Itoa(*depth))
		}
		if *flat {
			query.Set("flat", "true")
		}
		var failures []error
		for _, endpoint := range e.Endpoints() {
			page, err := scan(cmd.Context(), e, endpoint, query)
			if err == nil {
				return cli.Print(e, json.RawMessage(page), func(w io.Writer) { fmt.Fprint(w, cli.Lines(string(page))) })
			}
			failures = append(failures, err)
		}
		return errors.Join(failures...)
	}
	return cmd
}

func scan(ctx context.Context, e *cli.Env, endpoint string, query url.Values) ([]byte, error) {
	// Request a cheap page first, with the normal timeout. Any HTTP response, even an error, shows that the member is
	// reachable and so worth the long wait for the scan.
	if _, err := e.Get(ctx, endpoint, "/version"); err != nil {
		if _, answered := errors.AsType[*cli.HTTPError](err); !answered {
			return nil, err
		}
	}
	ctx, cancel := e.TimeoutOr(ctx, scanTimeout)
	defer cancel()
	return fetchPage(ctx, e, endpoint, "/debug/keyspace", query)
}
