package kv

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/spf13/cobra"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/pager"
	"troupe/cmd/troupectl/internal/times"
	"troupe/cmd/troupectl/internal/values"
)

// unaskedTimesTimeout limits the wait for the revisions' times if the user has not asked for them. history shows the
// times on a terminal by default, and an unresponsive endpoint should not delay the output for long.
const unaskedTimesTimeout = time.Second

// history holds the flags and the state of one run of the history command.
type history struct {
	env                 *cli.Env
	client              *clientv3.Client
	key, end            string
	from                int64
	deletions, keysOnly bool
	printed             bool
	display             values.Display

	summary, showTimes, showRevert bool
	// since is zero without --since.
	since   time.Time
	times   times.Table
	remarks []string
	// compacted is the cluster's compact revision, which is the oldest revision that it still has. It is 0 until this run
	// has come across a compaction.
	compacted int64
}

// History returns the history command.
func History(e *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "history KEY [END]", Short: "List the stored changes and deletions of a key or a range", Args: cli.Args(1, 2),
		Long: "List the changes that the cluster still stores, the oldest first, and end at the present revision.\n" +
			"Of the time before a compaction, only the last value of each key that then existed is left.\n" +
			"Times are approximate. Each member notes them.",
		Example: "  troupectl history /app/ --prefix --deletions\n  troupectl history /app/config --diff --show-revert\n" +
			"  troupectl history /app/ --prefix --since 10m --summary",
		ValidArgsFunction: e.Complete(suggestKeys),
	}
	var keys selection
	keys.addFlags(cmd)
	h := history{env: e}
	cmd.Flags().Int64Var(&h.from, "rev", 0, "leave out the changes before this revision")
	cli.Decimal(cmd.Flag("rev"))
	cmd.Flags().BoolVar(&h.deletions, "deletions", false, "list only deletions")
	cmd.Flags().BoolVar(&h.keysOnly, "keys-only", false, "leave out the values")
	cmd.Flags().BoolVar(&h.summary, "summary", false, "list each key once with its last change, the newest first")
	cmd.Flags().BoolVar(&h.showTimes, "times", false, "show when each change was made (default on a terminal, if known)")
	cmd.Flags().BoolVar(&h.showRevert, "show-revert", false,
		"print the command that puts the key back as it was before each change")
	cmd.Flags().String("since", "", "leave out the changes known to be before this `time`, such as 10m or 14:02")
	cli.CompleteFlag(cmd, "since")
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
		if err := cmp.Or(h.display.Check(e), h.parseSince(cmd)); err != nil {
			return err
		}
		h.client, err = e.Client(cmd.Context())
		if err != nil {
			return err
		}
		defer h.client.Close()
		timesIfKnown := cli.IsTerminal(e.Out) && e.Plain() && !cmd.Flags().Changed("times")
		return h.run(cmd.Context(), timesIfKnown)
	}
	return cmd
}

func (h *history) parseSince(cmd *cobra.Command) (err error) {
	since := cmd.Flag("since")
	if !since.Changed {
		return nil
	}
	if cmd.Flags().Changed("rev") {
		return errors.New("use only one of --rev and --since")
	}
	h.since, err = times.ParseStart(since.Value.String(), os.Getenv("TZ"), time.Now())
	if err != nil {
		return fmt.Errorf("--since=%q %w", since.Value, err)
	}
	h.showTimes = h.showTimes || !cmd.Flags().Changed("times")
	return nil
}

func (h *history) run(ctx context.Context, timesIfKnown bool) error {
	now, err := h.get(ctx, h.key, clientv3.WithCountOnly())
	if err != nil {
		return err
	}
	last := now.Header.Revision
	if h.from > last {
		return fmt.Errorf("--rev=%d is in the future: the cluster has revision %d", h.from, last)
	}
	if h.showTimes || !h.since.IsZero() {
		h.readTimes(ctx, h.env.CommandTimeout())
	} else if timesIfKnown {
		h.readTimes(ctx, unaskedTimesTimeout)
		h.showTimes = h.times.Known()
	}
	// A revert needs the revision before the change, so check whether that is compacted. A watch that begins exactly at
	// the compact revision does not report the compaction.
	if h.showRevert && h.from > 1 {
		_, err := h.get(ctx, h.key, clientv3.WithCountOnly(), clientv3.WithRev(h.from-1))
		if errors.Is(err, rpctypes.ErrCompacted) {
			h.compacted = h.from
		}
	}
	if h.summary {
		err = h.printSummary(ctx, last)
	} else {
		err = h.printAll(ctx, last)
	}
	if err != nil {
		return err
	}
	if !h.printed {
		fmt.Fprintf(h.env.Err, "No stored change matches, up to revision %d\n", last)
	}
	for _, remark := range h.remarks {
		fmt.Fprintln(h.env.Err, remark)
	}
	return h.display.Err()
}

// readTimes reads the times at which the revisions were written. With --since, it also sets h.from to the first
// revision to list.
func (h *history) readTimes(ctx context.Context, timeout time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	h.times = times.Read(ctx, h.env)
	if h.since.IsZero() {
		return
	}
	var exact bool
	h.from, exact = h.times.Since(h.since)
	if !exact {
		h.remark("--since: " + times.InexactStart)
		h.remark(h.times.Advice)
	}
}

func (h *history) printAll(ctx context.Context, last int64) error {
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
			h.compacted = cut.oldest
			err = h.printRemains(ctx, cut)
			request.StartRevision = cut.oldest
		}
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
	}
	return nil
}

func (h *history) get(ctx context.Context, key string, o ...clientv3.OpOption) (*clientv3.GetResponse, error) {
	ctx, cancel := h.env.Timeout(ctx)
	defer cancel()
	return h.client.Get(ctx, key, append(o, clientv3.WithRange(h.end))...)
}

// printRemains prints the puts from before the compaction whose values the compaction has kept. No watch returns those
// puts, so it reads the keys at the compact revision.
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
			if h.display.Decoder == "" && !slices.Equal(c.Value, event.Kv.GetValue()) {
				below = values.Below(c.Value)
			} else {
				text += " = " + cli.Text(h.env.Bytes(c.Value))
			}
		}
		if err := h.printChange(c, text, below); err != nil {
			return err
		}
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
