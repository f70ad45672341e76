package kv

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"

	"github.com/spf13/cobra"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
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
	var p putFlags
	p.bind(e, cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 1 && !p.keepValue {
			value, err := cli.Interruptible(cmd.Context(), func() (string, error) { return readValue(e) })
			if err != nil {
				return err
			}
			args = append(args, value)
		}
		r, err := write(cmd.Context(), e, &p, args)
		if err != nil {
			return err
		}
		return cli.Show(e, r.Put(), putForms(e, (*pb.PutResponse)(r.Put())))
	}
	return cli.Offer(cmd, cli.FormatFields, cli.FormatProtobuf)
}

type putFlags struct {
	lease                          string
	previous, keepValue, keepLease bool
}

func (p *putFlags) bind(_ *cli.Env, cmd *cobra.Command) {
	cmd.Flags().StringVar(&p.lease, "lease", "0", "attach the lease with this hexadecimal `ID`")
	cmd.Flags().BoolVar(&p.previous, "prev-kv", false, "print the key and its previous value")
	cmd.Flags().BoolVar(&p.keepValue, "ignore-value", false, "keep the current value")
	cmd.Flags().BoolVar(&p.keepLease, "ignore-lease", false, "keep the current lease")
}

func (p *putFlags) op(_ context.Context, _ *cli.Env, args []string) (clientv3.Op, error) {
	id, err := strconv.ParseInt(p.lease, 16, 64)
	var value string
	switch {
	case err != nil:
		return clientv3.Op{}, fmt.Errorf("--lease=%q is not a hexadecimal lease ID", p.lease)
	case len(args) == 2 && p.keepValue:
		return clientv3.Op{}, errors.New("--ignore-value takes no VALUE")
	case len(args) == 2:
		value = args[1]
	case !p.keepValue:
		return clientv3.Op{}, errors.New(`put needs a VALUE; pass "" to store an empty one`)
	}
	opts := options{clientv3.WithLease(clientv3.LeaseID(id))}
	opts.addIf(p.previous, clientv3.WithPrevKV())
	opts.addIf(p.keepValue, clientv3.WithIgnoreValue())
	opts.addIf(p.keepLease, clientv3.WithIgnoreLease())
	return clientv3.OpPut(args[0], value, opts...), nil
}

// write builds a put or a del from its flags and arguments, and sends it as a request of its own, outside a
// transaction.
func write(ctx context.Context, e *cli.Env, flags operation, args []string) (clientv3.OpResponse, error) {
	op, err := flags.op(ctx, e, args)
	if err != nil {
		return clientv3.OpResponse{}, err
	}
	return cli.Call(ctx, e, e.Writer, func(ctx context.Context, c *clientv3.Client) (clientv3.OpResponse, error) {
		return c.Do(ctx, op)
	})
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
