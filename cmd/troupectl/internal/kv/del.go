package kv

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/actors"
	"troupe/cmd/troupectl/internal/cli"
)

// rangeDelay is how long "del a b" waits, so that the user can interrupt it. That command deletes a whole range, but is
// easily mistaken for deleting two keys.
const rangeDelay = 2 * time.Second

// Del returns the del command.
func Del(e *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "del KEY [END]",
		Short: "Delete a key or a range, and print the number of keys deleted",
		Args:  cli.Args(1, 2), ValidArgsFunction: e.Complete(suggestKeys),
	}
	var d delFlags
	d.bind(e, cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		r, err := write(cmd.Context(), e, &d, args)
		if err != nil {
			return err
		}
		return cli.Show(e, r.Del(), deleteForms(e, (*pb.DeleteRangeResponse)(r.Del())))
	}
	return cli.Offer(cmd, cli.FormatFields, cli.FormatProtobuf)
}

type delFlags struct {
	selection
	previous, confirmed bool
}

func (d *delFlags) bind(_ *cli.Env, cmd *cobra.Command) {
	d.addFlags(cmd)
	cmd.Flags().BoolVar(&d.previous, "prev-kv", false, "print the deleted keys and values")
	cmd.Flags().BoolVar(&d.confirmed, "range", false, "delete from KEY up to but excluding END without a warning")
}

func (d *delFlags) op(ctx context.Context, e *cli.Env, args []string) (clientv3.Op, error) {
	key, end, err := d.bounds(args)
	if err != nil {
		return clientv3.Op{}, err
	}
	if len(args) == 2 && !d.confirmed {
		fmt.Fprintf(e.Err, "Deleting ALL keys from %q up to %q in %v. Ctrl-C cancels; --range skips this wait.\n",
			key, end, rangeDelay)
		if actors.Pause(ctx, rangeDelay) != nil {
			return clientv3.Op{}, ctx.Err()
		}
	}
	opts := options{clientv3.WithRange(end)}
	opts.addIf(d.previous, clientv3.WithPrevKV())
	return clientv3.OpDelete(key, opts...), nil
}
