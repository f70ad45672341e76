package kv

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/pager"
	"troupe/cmd/troupectl/internal/values"
)

const historyLine = "%-12v %-9s %s\n"

// change is a line of the output, with the field names of `backup log`.
type change struct {
	Revision  int64  `json:"revision"`
	Operation string `json:"operation"`
	Key       []byte `json:"key"`
	Value     []byte `json:"value,omitempty"`
}

// history is one run of the command.
type history struct {
	env                 *cli.Env
	client              *clientv3.Client
	key, end            string
	from                int64
	deletions, keysOnly bool
	printed             bool
	display             values.Display
}

// History returns the history command.
func History(e *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "history KEY [END]", Short: "List the stored changes and deletions of a key or a range", Args: cli.Args(1, 2),
		Long: "List the changes that the cluster still stores, the oldest first, and end at the present revision.\n" +
			"Of the time before a compaction, only the last value of each key that then existed is left.",
		Example:           "  troupectl history /app/ --prefix --deletions\n  troupectl history /app/config --diff",
		ValidArgsFunction: e.Complete(suggestKeys),
	}
	var keys selection
	keys.addFlags(cmd)
	h := history{env: e}
	cmd.Flags().Int64Var(&h.from, "rev", 0, "leave out the changes before this revision")
	cli.Decimal(cmd.Flag("rev"))
	cmd.Flags().BoolVar(&h.deletions, "deletions", false, "list only deletions")
	cmd.Flags().BoolVar(&h.keysOnly, "keys-only", false, "leave out the values")
	h.display.AddFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		h.key, h.end, err = keys.bounds(args)
		if err != nil {
			return err
		}
		if h.from < 0 {
			return errors.New("--rev cannot be negative")
		}
		if h.keysOnly && h.display.Diffs {
			return errors.New("use only one of --keys-only and --diff")
		}
		if err := h.display.Check(e); err != nil {
			return err
		}
		h.client, err = e.Client(cmd.Context())
		if err != nil {
			return err
		}
		defer h.client.Close()
		return h.run(cmd.Context())
	}
	return cmd
}

func (h *history) run(ctx context.Context) error {
	now, err := h.get(ctx, h.key, clientv3.WithCountOnly())
	if err != nil {
		return err
	}
	last := now.Header.Revision
	if h.from > last {
		return fmt.Errorf("--rev=%d is in the future: the cluster has revision %d", h.from, last)
	}
	request := &pb.WatchCreateRequest{Key: []byte(h.key), RangeEnd: []byte(h.end), StartRevision: max(h.from, 1)}
	request.PrevKv = h.display.Diffs
	w := &watcher{env: h.env, client: h.client, request: request, through: last, deliver: func(r *pb.WatchResponse) error {
		return h.print(ctx, slices.DeleteFunc(r.Events, func(e *mvccpb.Event) bool { return e.Kv.GetModRevision() > last }))
	}}
	for request.StartRevision <= last {
		err := w.run(ctx)
		if cut, ok := errors.AsType[compactedError](err); ok {
			fmt.Fprintf(h.env.Err, "The history is compacted at revision %d: deletions up to it, and values replaced by then, "+
				"may be missing\n", cut.oldest)
			err = h.printRemains(ctx, cut)
			request.StartRevision = cut.oldest
		}
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
	}
	if !h.printed {
		fmt.Fprintf(h.env.Err, "No stored change matches, up to revision %d\n", last)
	}
	return h.display.Err()
}

func (h *history) get(ctx context.Context, key string, o ...clientv3.OpOption) (*clientv3.GetResponse, error) {
	ctx, cancel := h.env.Timeout(ctx)
	defer cancel()
	return h.client.Get(ctx, key, append(o, clientv3.WithRange(h.end))...)
}

// printRemains prints the values that a compaction has kept, which no watch returns.
func (h *history) printRemains(ctx context.Context, cut compactedError) error {
	if h.deletions {
		return nil
	}
	keys := pager.Range{Key: []byte(h.key), End: []byte(h.end), Revision: cut.oldest, KeysOnly: h.keysOnly}
	var kept []*mvccpb.Event
	for pair, err := range pager.New(pager.From(h.env, h.client), keys).All(ctx) {
		if err != nil {
			return err
		}
		if pair.ModRevision >= cut.wanted && pair.ModRevision < cut.oldest {
			kept = append(kept, &mvccpb.Event{Kv: pair})
		}
	}
	slices.SortStableFunc(kept, func(a, b *mvccpb.Event) int { return cmp.Compare(a.Kv.ModRevision, b.Kv.ModRevision) })
	return h.print(ctx, kept)
}

func (h *history) print(ctx context.Context, events []*mvccpb.Event) error {
	for _, event := range events {
		isPut := event.Type == clientv3.EventTypePut
		if isPut && h.deletions {
			continue
		}
		c := change{Revision: event.Kv.GetModRevision(), Operation: event.Type.String(), Key: event.Kv.GetKey()}
		text := cli.Text(h.env.Bytes(c.Key))
		var below string
		switch {
		case h.display.Diffs:
			below = h.diff(ctx, event)
		case isPut && !h.keysOnly:
			c.Value = h.display.Value(ctx, h.env, c.Key, event.Kv.GetValue())
			text += " = " + cli.Text(h.env.Bytes(c.Value))
		}
		err := cli.Print(h.env, c, func(w io.Writer) {
			if !h.printed {
				fmt.Fprintf(w, historyLine, "REVISION", "OPERATION", "KEY")
			}
			fmt.Fprintf(w, historyLine, c.Revision, c.Operation, text)
			fmt.Fprint(w, below)
		})
		if err != nil {
			return err
		}
		h.printed = true
	}
	return nil
}

func (h *history) diff(ctx context.Context, event *mvccpb.Event) string {
	lines := h.display.Diff(ctx, h.env, event.Kv.GetKey(), event.PrevKv.GetValue(), event.Kv.GetValue())
	if event.PrevKv == nil && event.Kv.GetVersion() != 1 {
		return "    (the previous value is compacted)\n" + lines
	}
	return lines
}
