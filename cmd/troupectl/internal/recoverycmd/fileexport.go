package recoverycmd

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/keyfile"
	"troupe/cmd/troupectl/internal/ownership"
	"troupe/cmd/troupectl/internal/pager"
	"troupe/cmd/troupectl/internal/values"
	"troupe/proto/bytesize"
)

// fileExporter holds the state of one run of `troupectl export`.
type fileExporter struct {
	env                           *cli.Env
	prefix                        string
	revision                      int64
	includeSecrets, includeLeased bool

	// exported counts the keys in the file. secrets, leased and locks count the keys that were left out, by reason.
	exported, secrets, leased, locks int
	// bytes is the size of the file.
	bytes int
}

// Export returns the export command.
func Export(e *cli.Env) *cobra.Command {
	ex := fileExporter{env: e}
	cmd := cli.Leaf("export PREFIX", "Print a prefix as a file to read, edit and import", 1, 1, ex.run)
	cmd.Long = `Prints the keys with a prefix as YAML, all at one revision; "" selects all keys. Text stays text, and other
values become base64. It leaves out secrets, keys with a lease and locks, and says how many.`
	cmd.Example = "  troupectl export /config/ >config.yaml"
	f := cmd.Flags()
	f.Int64Var(&ex.revision, "rev", 0, "Export the keys as of this `revision`")
	f.BoolVar(&ex.includeSecrets, "include-secrets", false, `Also export the keys below a folder named "secrets"`)
	f.BoolVar(&ex.includeLeased, "include-leased", false,
		"Also export keys with a lease, which an import creates as permanent keys")
	cli.Decimal(f.Lookup("rev"))
	return cmd
}

func (ex *fileExporter) run(ctx context.Context, args []string) error {
	e := ex.env
	if !e.Plain() || e.Hex() {
		return errors.New("export prints YAML; for -w json or --hex, use `troupectl get PREFIX --prefix`")
	}
	if ex.revision < 0 {
		return errors.New("--rev cannot be negative")
	}
	client, err := e.Writer(ctx)
	if err != nil {
		return err
	}
	defer client.Close()
	ex.prefix = args[0]
	keys := pager.Prefix(ex.prefix)
	keys.Revision = ex.revision
	pages := pager.New(pager.From(e, client), keys)
	if err := ex.printPages(ctx, pages); err != nil {
		return err
	}
	fmt.Fprintf(e.Err, "Keys exported at revision %d: %d\n", pages.Revision(), ex.exported)
	printCount(e.Err, "Secrets that are left out (--include-secrets exports them)", ex.secrets)
	printCount(e.Err, "Keys with a lease that are left out (--include-leased exports them)", ex.leased)
	printCount(e.Err, "Keys of locks and elections that are left out", ex.locks)
	if ex.bytes > keyfile.BytesMax {
		fmt.Fprintf(e.Err, "Warning: the output has %s, and import reads at most %s\n  %s\n",
			bytesize.Format(int64(ex.bytes)), bytesize.Format(keyfile.BytesMax), largeImportAdvice)
	}
	return nil
}

func (ex *fileExporter) printPages(ctx context.Context, pages *pager.Pager) error {
	for begun := false; !pages.Done(); begun = true {
		page, err := pages.Next(ctx)
		if err != nil {
			if begun {
				fmt.Fprint(ex.env.Out, keyfile.Incomplete)
			}
			return err
		}
		if !begun {
			if ex.bytes, err = io.WriteString(ex.env.Out, keyfile.Header(ex.prefix)); err != nil {
				return err
			}
		}
		if err := cli.PrintEach(ex.env, page.Kvs, ex.printPair); err != nil {
			return err
		}
	}
	return nil
}

// printPair prints one key, or counts it as left out. The keys of locks are left out whatever the flags are. The file
// stores no leases, so nothing would ever release an imported lock.
func (ex *fileExporter) printPair(w io.Writer, pair *mvccpb.KeyValue) {
	switch key := string(pair.Key); {
	case ownership.IsLock(key, pair.Lease):
		ex.locks++
	case values.IsSecret(key) && !ex.includeSecrets:
		ex.secrets++
	case pair.Lease != 0 && !ex.includeLeased:
		ex.leased++
	default:
		ex.exported++
		entry := keyfile.Entry(pair.Key[len(ex.prefix):], pair.Value)
		ex.bytes += len(entry)
		fmt.Fprint(w, entry)
	}
}
