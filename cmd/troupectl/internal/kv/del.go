package kv

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/actors"
	"troupe/cmd/troupectl/internal/cli"
)

// rangeDelay is the time to interrupt "del a b", which is easily mistaken for deleting two keys.
const rangeDelay = 2 * time.Second

// Del returns the del command.
func Del(e *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "del KEY [END]",
		Short: "Delete a key or a range, and print the number of keys deleted",
		Args:  cli.Args(1, 2), ValidArgsFunction: e.Complete(suggestKeys),
	}
	var keys selection
	keys.addFlags(cmd)
	previous := cmd.Flags().Bool("prev-kv", false, "print the deleted keys and values")
	confirmed := cmd.Flags().Bool("range", false, "delete from KEY up to but excluding END without a warning")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		key, end, err := keys.bounds(args)
		if err != nil {
			return err
		}
		if len(args) == 2 && !*confirmed {
			fmt.Fprintf(e.Err, "Deleting ALL keys from %q up to %q in %v. Ctrl-C cancels; --range skips this wait.\n",
				key, end, rangeDelay)
			if actors.Pause(cmd.Context(), rangeDelay) != nil {
				return cmd.Context().Err()
			}
		}
		opts := options{clientv3.WithRange(end)}
		opts.addIf(*previous, clientv3.WithPrevKV())
		response, err := cli.Call(cmd.Context(), e, e.Writer,
			func(ctx context.Context, c *clientv3.Client) (*clientv3.DeleteResponse, error) {
				return c.Delete(ctx, key, opts...)
			})
		if err != nil {
			return err
		}
		return cli.Print(e, response, func(w io.Writer) {
			fmt.Fprintln(w, response.Deleted)
			printPairs(e, w, response.PrevKvs...)
		})
	}
	return cmd
}
