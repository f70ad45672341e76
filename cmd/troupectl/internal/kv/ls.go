package kv

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/listing"
)

const (
	// ls lists page by page, and prints each page at once. A page ends after lsPageEntries entries or after lsPageTime.
	lsPageEntries = 4000
	lsPageTime    = 500 * time.Millisecond
	lsLine        = "%-9v %-12v %-9v %s\n"
)

// lsEntry is a line of `ls -w json`.
type lsEntry struct {
	Key         []byte `json:"key"`
	Folder      bool   `json:"folder"`
	Keys        int64  `json:"keys,omitempty"`
	ModRevision int64  `json:"mod_revision,omitempty"`
	Version     int64  `json:"version,omitempty"`
}

// lister holds the flags and the state of one run of ls.
type lister struct {
	env            *cli.Env
	query          listing.Query
	limit, printed int
	long           bool
}

// Ls returns the ls command.
func Ls(e *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "ls [PREFIX]", Short: "List the keys and folders that begin with a prefix", Args: cli.Args(0, 1),
		Long: "List the keys that begin with PREFIX, up to their next slash. A line that ends there is a folder.\n" +
			"To look into a folder, name it with its slash.",
		Example:           "  troupectl ls /\n  troupectl ls -l /registry/pods/",
		ValidArgsFunction: e.Complete(suggestKeys),
	}
	l := lister{env: e, query: listing.Query{Limit: lsPageEntries, Budget: lsPageTime}}
	consistency := e.Consistency(cmd)
	cmd.Flags().Int64Var(&l.query.Revision, "rev", 0, "list as of this revision")
	cli.Decimal(cmd.Flag("rev"))
	cmd.Flags().IntVar(&l.limit, "limit", 0, "print at most this many keys and folders")
	cmd.Flags().BoolVarP(&l.long, "long", "l", false, "add a folder's number of keys, and a key's revision and version")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if l.limit < 0 || l.query.Revision < 0 {
			return errors.New("--limit and --rev cannot be negative")
		}
		if len(args) > 0 {
			l.query.Prefix = args[0]
		}
		connect, o, err := consistency()
		if err != nil {
			return err
		}
		return l.run(cmd.Context(), connect, o)
	}
	return cmd
}

func (l *lister) run(ctx context.Context, connect cli.Connector, o options) error {
	client, err := connect(ctx)
	if err != nil {
		return err
	}
	defer client.Close()
	for l.limit == 0 || l.printed < l.limit {
		if l.limit > 0 {
			l.query.Limit = min(lsPageEntries, l.limit-l.printed)
		}
		limited, cancel := l.env.Timeout(ctx)
		page, err := listing.List(limited, client, l.query, o...)
		cancel()
		if err != nil {
			return l.env.ExplainNoResponse(ctx, err)
		}
		if err := l.print(page.Entries); err != nil || page.Next == "" {
			return err
		}
		l.query.From = page.Next
		l.query.Revision = page.Revision
	}
	return nil
}

func (l *lister) print(entries []listing.Entry) error {
	lines := make([]lsEntry, len(entries))
	for i, entry := range entries {
		lines[i] = lsEntry{[]byte(entry.Name), entry.Folder, entry.Keys, entry.ModRevision, entry.Version}
	}
	needsHeader := l.printed == 0
	l.printed += len(lines)
	return cli.PrintEach(l.env, lines, func(w io.Writer, line lsEntry) {
		name := l.env.Bytes(line.Key)
		if !l.long && !l.env.Tabular() {
			fmt.Fprintln(w, name)
			return
		}
		if needsHeader {
			fmt.Fprintf(w, lsLine, "KEYS", "REVISION", "VERSION", "NAME")
			needsHeader = false
		}
		if line.Folder {
			fmt.Fprintf(w, lsLine, line.Keys, "-", "-", cli.Text(name))
		} else {
			fmt.Fprintf(w, lsLine, "-", line.ModRevision, line.Version, cli.Text(name))
		}
	})
}
