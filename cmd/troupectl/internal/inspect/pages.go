package inspect

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"

	"github.com/spf13/cobra"

	"troupe/cmd/troupectl/internal/cli"
)

type memberClients struct {
	Endpoint string          `json:"endpoint"`
	Page     json.RawMessage `json:"clients,omitempty"` // holds plain text unless -w json is set
	Error    string          `json:"error,omitempty"`
}

// Clients returns the clients command.
func Clients(e *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "clients", Short: "Show each endpoint's load, denied clients, connections, watches and leases",
		Args: cli.Args(0, 0), ValidArgsFunction: cobra.NoFileCompletions,
	}
	chosen := clusterFlag(e, cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		endpoints, printed, err := chosen(cmd.Context())
		if err != nil {
			return err
		}
		members := make([]memberClients, len(endpoints))
		failed := forEach(endpoints, func(i int) error {
			page, err := fetchPage(cmd.Context(), e, endpoints[i], "/debug/clients", url.Values{})
			members[i] = memberClients{Endpoint: printed[i], Page: page}
			if err != nil {
				members[i].Error = err.Error()
			}
			return err
		})
		return errors.Join(failed, cli.Print(e, members, func(w io.Writer) {
			for _, m := range members {
				if m.Error == "" {
					fmt.Fprintf(w, "== %s\n%s\n", cli.Text(m.Endpoint), cli.Lines(string(m.Page)))
				}
			}
		}))
	}
	return cmd
}

// fetchPage returns a debug page as text or, with -w json, as JSON.
func fetchPage(ctx context.Context, e *cli.Env, endpoint, path string, query url.Values) ([]byte, error) {
	if e.JSON() {
		query.Set("format", "json")
	}
	page, err := e.Get(ctx, endpoint, path+"?"+query.Encode())
	if err == nil && e.JSON() && !json.Valid(page) {
		return nil, fmt.Errorf("%s: %s is not JSON; check --endpoints", cli.Text(endpoint), path)
	}
	return page, err
}
