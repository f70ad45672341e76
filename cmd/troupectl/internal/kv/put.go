package kv

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"

	"github.com/spf13/cobra"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/cmd/troupectl/internal/cli"
)

// Put returns the put command.
func Put(e *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "put KEY [VALUE]",
		Short:   "Set a key to VALUE, or to standard input",
		Example: "  troupectl put greeting hello\n  troupectl put config <config.json\n  troupectl put -- offset -1",
		Args:    cli.Args(1, 2), ValidArgsFunction: e.Complete(suggestKeys),
	}
	lease := cmd.Flags().String("lease", "0", "attach the lease with this hexadecimal `ID`")
	previous := cmd.Flags().Bool("prev-kv", false, "print the key and its previous value")
	keepValue := cmd.Flags().Bool("ignore-value", false, "keep the current value")
	keepLease := cmd.Flags().Bool("ignore-lease", false, "keep the current lease")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		id, err := strconv.ParseInt(*lease, 16, 64)
		var value string
		switch {
		case err != nil:
			return fmt.Errorf("--lease=%q is not a hexadecimal lease ID", *lease)
		case len(args) == 2 && *keepValue:
			return errors.New("--ignore-value takes no VALUE")
		case len(args) == 2:
			value = args[1]
		case !*keepValue:
			if value, err = cli.Interruptible(cmd.Context(), func() (string, error) { return readValue(e) }); err != nil {
				return err
			}
		}
		opts := options{clientv3.WithLease(clientv3.LeaseID(id))}
		opts.addIf(*previous, clientv3.WithPrevKV())
		opts.addIf(*keepValue, clientv3.WithIgnoreValue())
		opts.addIf(*keepLease, clientv3.WithIgnoreLease())
		response, err := cli.Call(cmd.Context(), e, e.Writer,
			func(ctx context.Context, c *clientv3.Client) (*clientv3.PutResponse, error) {
				return c.Put(ctx, args[0], value, opts...)
			})
		if err != nil {
			return err
		}
		return cli.Print(e, response, func(w io.Writer) {
			fmt.Fprintln(w, "OK")
			printPairs(e, w, response.PrevKv)
		})
	}
	return cmd
}

func readValue(e *cli.Env) (string, error) {
	if file, ok := e.In.(*os.File); ok && cli.IsTerminal(file) {
		fmt.Fprintln(e.Err, "Type the value, then Ctrl-D.")
	}
	limit := e.RequestBytesMax()
	value, err := io.ReadAll(io.LimitReader(e.In, int64(limit)))
	switch {
	case err != nil:
		return "", fmt.Errorf("reading the value: %w", err)
	case len(value) == 0: // usually the command before the pipe has failed
		return "", errors.New(`standard input is empty; pass "" to store an empty value`)
	case len(value) == limit:
		return "", fmt.Errorf("the value does not fit in a request of %d bytes; see --max-request-bytes", limit)
	}
	return string(value), nil
}
