package kv

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/values"
)

var (
	sortOrders  = map[string]clientv3.SortOrder{"ASCEND": clientv3.SortAscend, "DESCEND": clientv3.SortDescend}
	sortTargets = map[string]clientv3.SortTarget{
		"KEY": clientv3.SortByKey, "VALUE": clientv3.SortByValue, "VERSION": clientv3.SortByVersion,
		"CREATE": clientv3.SortByCreateRevision, "MODIFY": clientv3.SortByModRevision,
	}
)

type getFlags struct {
	selection
	display                                               values.Display
	consistency                                           func() (cli.Connector, []clientv3.OpOption, error)
	order, sortBy                                         string
	limit, revision, minCreate, maxCreate, minMod, maxMod int64
	keysOnly, countOnly, valuesOnly, stream               bool
}

// Get returns the get command.
func Get(e *cli.Env) *cobra.Command {
	var g getFlags
	cmd := &cobra.Command{
		Use:     "get KEY [END]",
		Short:   "Print a key, or the keys from KEY up to but excluding END",
		Example: "  troupectl get greeting\n  troupectl get /services/ --prefix --keys-only",
		Args:    cli.Args(1, 2), ValidArgsFunction: e.Complete(suggestKeys),
		RunE: func(cmd *cobra.Command, args []string) error { return g.run(cmd.Context(), e, args) },
	}
	g.bind(e, cmd)
	g.display.AddDecodingFlags(cmd)
	return cli.Offer(cmd, cli.FormatFields, cli.FormatProtobuf)
}

func (g *getFlags) bind(e *cli.Env, cmd *cobra.Command) {
	g.addFlags(cmd)
	g.consistency = e.Consistency(cmd)
	f := cmd.Flags()
	f.StringVar(&g.order, "order", "", "ASCEND or DESCEND")
	f.StringVar(&g.sortBy, "sort-by", "", "KEY, VALUE, VERSION, CREATE or MODIFY")
	f.Int64Var(&g.limit, "limit", 0, "print at most this many keys")
	f.Int64Var(&g.revision, "rev", 0, "read as of this revision")
	f.Int64Var(&g.minCreate, "min-create-rev", 0, "skip keys created before this revision")
	f.Int64Var(&g.maxCreate, "max-create-rev", 0, "skip keys created after this revision")
	f.Int64Var(&g.minMod, "min-mod-rev", 0, "skip keys last changed before this revision")
	f.Int64Var(&g.maxMod, "max-mod-rev", 0, "skip keys last changed after this revision")
	f.BoolVar(&g.keysOnly, "keys-only", false, "leave the values empty")
	f.BoolVar(&g.countOnly, "count-only", false, "print the number of keys")
	f.BoolVar(&g.valuesOnly, "print-value-only", false, "print values without their keys")
	f.BoolVar(&g.stream, "stream", false, "fetch the range in chunks, which saves the member memory")
	cli.CompleteFlag(cmd, "order", slices.Sorted(maps.Keys(sortOrders))...)
	cli.CompleteFlag(cmd, "sort-by", slices.Sorted(maps.Keys(sortTargets))...)
}

func (g *getFlags) op(_ context.Context, _ *cli.Env, args []string) (clientv3.Op, error) {
	key, opts, err := g.request(args)
	if err != nil {
		return clientv3.Op{}, err
	}
	_, consistency, err := g.consistency()
	return clientv3.OpGet(key, append(opts, consistency...)...), err
}

func (g *getFlags) request(args []string) (string, options, error) {
	key, end, err := g.bounds(args)
	order, knownOrder := sortOrders[strings.ToUpper(g.order)]
	target, knownTarget := sortTargets[strings.ToUpper(g.sortBy)]
	switch {
	case g.order != "" && !knownOrder:
		err = errors.New("--order must be ASCEND or DESCEND")
	case g.sortBy != "" && !knownTarget:
		err = errors.New("--sort-by must be KEY, VALUE, VERSION, CREATE or MODIFY")
	case g.keysOnly && g.countOnly:
		err = errors.New("use only one of --keys-only and --count-only")
	case min(g.limit, g.revision, g.minCreate, g.maxCreate, g.minMod, g.maxMod) < 0:
		err = errors.New("--limit and revisions cannot be negative")
	}
	opts := options{
		clientv3.WithRange(end), clientv3.WithLimit(g.limit), clientv3.WithRev(g.revision),
		clientv3.WithMinCreateRev(g.minCreate), clientv3.WithMaxCreateRev(g.maxCreate),
		clientv3.WithMinModRev(g.minMod), clientv3.WithMaxModRev(g.maxMod), clientv3.WithSort(target, order),
	}
	opts.addIf(g.keysOnly, clientv3.WithKeysOnly())
	opts.addIf(g.countOnly, clientv3.WithCountOnly())
	return key, opts, err
}

func (g *getFlags) run(ctx context.Context, e *cli.Env, args []string) error {
	if g.valuesOnly && !e.Plain() {
		return errors.New("use only one of --print-value-only and -w json, fields or protobuf")
	}
	if err := g.display.Check(e); err != nil {
		return err
	}
	key, opts, err := g.request(args)
	if err != nil {
		return err
	}
	connect, consistency, err := g.consistency()
	if err != nil {
		return err
	}
	opts = append(opts, consistency...)
	response, err := cli.Call(ctx, e, connect,
		func(ctx context.Context, c *clientv3.Client) (*clientv3.GetResponse, error) {
			if !g.stream {
				return c.Get(ctx, key, opts...)
			}
			chunks, err := c.GetStream(ctx, key, opts...)
			if err != nil {
				return nil, err
			}
			return clientv3.GetStreamToGetResponse(chunks)
		})
	if err != nil {
		return err
	}
	decodePairs(ctx, e, &g.display, response.Kvs...)
	if err := ctx.Err(); err != nil {
		return err
	}
	forms := rangeForms(e, (*pb.RangeResponse)(response))
	forms.Text = func(w io.Writer) {
		switch {
		case g.countOnly:
			fmt.Fprintln(w, response.Count)
		case g.valuesOnly:
			for _, pair := range response.Kvs {
				fmt.Fprintln(w, e.Value(pair.Value))
			}
		default:
			printPairs(e, w, response.Kvs...)
		}
	}
	return cmp.Or(cli.Show(e, response, forms), g.display.Err())
}
