package kv

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/search"
)

// find searches page by page, and prints each page at once. A page ends after findPageKeys matching keys or after
// findPageTime.
const (
	findPageKeys = 1000
	findPageTime = 200 * time.Millisecond
)

// foundKey is a line of `find -w json`.
type foundKey struct {
	Key         []byte      `json:"key"`
	Revision    int64       `json:"revision"`
	ModRevision int64       `json:"mod_revision"`
	InName      bool        `json:"in_name"`
	Lines       []foundLine `json:"lines,omitempty"`
}

type foundLine struct {
	Number int    `json:"number"`
	Text   string `json:"text"`
}

// finder holds the flags and the state of one run of find.
type finder struct {
	env            *cli.Env
	query          search.Query
	syntax         search.Syntax
	in             string
	keysOnly       bool
	limit, printed int
}

// Find returns the find command.
func Find(e *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "find TEXT [PREFIX]", Short: "Search the names and values of keys", Args: cli.Args(1, 2),
		Long: "Search the keys that begin with PREFIX, or all that you may read, at one revision. Kubernetes' objects\n" +
			"are searched as YAML. It prints KEY:LINE:TEXT for each matching line, or KEY if only the name matches.",
		Example: "  troupectl find db-1.internal\n  troupectl find -E 'image: .*:latest' /registry/deployments/",
	}
	cmd.ValidArgsFunction = func(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
		if len(args) != 1 {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return e.Complete(suggestKeys)(cmd, nil, typed)
	}
	f := finder{env: e}
	flags := cmd.Flags()
	flags.BoolVarP(&f.syntax.IgnoreCase, "ignore-case", "i", false, "match upper and lower case alike")
	flags.BoolVarP(&f.syntax.Regexp, "regexp", "E", false, "read TEXT as a regular expression (RE2)")
	flags.StringVar(&f.in, "in", "both", "search names, values or both")
	cli.CompleteFlag(cmd, "in", "names", "values", "both")
	flags.BoolVar(&f.query.Secrets, "include-secrets", false, `also search and print the values below a folder "secrets"`)
	flags.BoolVarP(&f.keysOnly, "keys-only", "l", false, "print only the matching keys")
	flags.IntVar(&f.limit, "limit", 0, "stop after this many matching keys")
	flags.Int64Var(&f.query.Revision, "rev", 0, "search as of this revision")
	cli.Decimal(cmd.Flag("rev"))
	f.query.Decoder.AddFlag(cmd)
	consistency := e.Consistency(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := f.parse(args); err != nil {
			return err
		}
		connect, serializable, err := consistency()
		if err != nil {
			return err
		}
		f.query.Serializable = len(serializable) > 0
		return f.run(cmd.Context(), connect)
	}
	return cmd
}

func (f *finder) parse(args []string) (err error) {
	if f.limit < 0 || f.query.Revision < 0 {
		return errors.New("--limit and --rev cannot be negative")
	}
	if f.in != "names" && f.in != "values" && f.in != "both" {
		return errors.New("--in must be names, values or both")
	}
	f.query.SkipNames = f.in == "values"
	f.query.SkipValues = f.in == "names"
	if len(args) > 1 {
		f.query.Prefix = args[1]
	}
	f.query.Pattern, err = f.syntax.Compile(args[0])
	return err
}

func (f *finder) run(ctx context.Context, connect cli.Connector) error {
	client, err := connect(ctx)
	if err != nil {
		return err
	}
	defer client.Close()
	s := search.New(f.env, client, f.query)
	for s.Rest() != "" && (f.limit == 0 || f.printed < f.limit) {
		keys := findPageKeys
		if f.limit > 0 {
			keys = min(keys, f.limit-f.printed)
		}
		matches, failure := s.Page(ctx, keys, findPageTime)
		if err := f.print(matches, s.Revision); err != nil {
			return err
		}
		if errors.Is(failure, rpctypes.ErrCompacted) && s.Searched > 0 {
			return fmt.Errorf("revision %d was compacted before the search reached %q; search again, or use a longer PREFIX",
				s.Revision, s.Rest())
		}
		if failure != nil {
			return f.env.ExplainNoResponse(ctx, failure)
		}
	}
	return f.report(s)
}

func (f *finder) print(matches []search.Match, revision int64) error {
	found := make([]foundKey, len(matches))
	for i, m := range matches {
		found[i] = foundKey{Key: []byte(m.Name.String()), Revision: revision, ModRevision: m.ModRevision, InName: m.InName}
		if f.keysOnly {
			continue
		}
		for _, line := range m.Lines {
			found[i].Lines = append(found[i].Lines, foundLine{line.Number, cli.Block(line.String())})
		}
	}
	f.printed += len(found)
	return cli.PrintEach(f.env, found, func(w io.Writer, k foundKey) {
		name := f.env.Bytes(k.Key)
		if len(k.Lines) == 0 {
			fmt.Fprintln(w, name)
		}
		for _, line := range k.Lines {
			fmt.Fprintf(w, "%s:%d:%s\n", name, line.Number, line.Text)
		}
	})
}

// report prints to stderr what the search has left out, so that nobody takes an empty result as proof that the text is
// nowhere. It returns an error if the user's decoder has failed on a value.
func (f *finder) report(s *search.Search) error {
	if f.printed == 0 || f.env.Terminal() {
		fmt.Fprintf(f.env.Err, "Matching keys at revision %d: %d of %d.\n", s.Revision, f.printed, s.Searched)
	}
	if s.Rest() != "" {
		fmt.Fprintln(f.env.Err, "The search stopped at --limit.")
	}
	if s.Narrowed {
		fmt.Fprintln(f.env.Err, "Only the keys that your user may read were searched.")
	}
	if s.Hidden > 0 {
		fmt.Fprintf(f.env.Err, "Values of secrets that were skipped: %d. --include-secrets searches them.\n", s.Hidden)
	}
	if s.Undecoded == 0 {
		return nil
	}
	err := fmt.Errorf("values that were searched as stored: %d, the last because %w", s.Undecoded, s.DecodeError)
	if f.query.Decoder != "" {
		return err
	}
	fmt.Fprintln(f.env.Err, "Warning:", cli.Text(err.Error()))
	return nil
}
