// Package top implements troupectl top. It reads debug pages rather than the Introspect service, because HTTP Basic
// authentication works without a quorum and a gRPC login does not.
package top

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/memberlist"
)

// intervalMin is the shortest --interval. It is just above the time for which a member reuses its last sample of
// statistics.
const intervalMin = 500 * time.Millisecond

type viewer struct {
	env               *cli.Env
	kind, view, order string
	interval          time.Duration
	once              bool
}

// Command returns the top command.
func Command(e *cli.Env) *cobra.Command {
	v := &viewer{env: e}
	cmd := &cobra.Command{
		Use:   "top",
		Short: "Show the load and the mailboxes of all members, live",
		Long: "Shows each member's health, request rate and latency, the key prefixes, clients and connections\n" +
			"with the most load, and the actors, stuck or fullest first.\n" +
			"Tab or 1 to 5 switches the view, s the order; j and k scroll, and q quits.\n" +
			"Prints one frame if the output is not a terminal, or is JSON.",
		Args:              cli.Args(0, 0),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE:              func(cmd *cobra.Command, _ []string) error { return v.run(cmd.Context()) },
	}
	cmd.Flags().StringVar(&v.kind, "kind", "", "show one kind of actor, such as watch/stream")
	cmd.Flags().DurationVar(&v.interval, "interval", time.Second, "time between updates")
	cmd.Flags().BoolVar(&v.once, "once", false, "print one frame, also in a terminal")
	cmd.Flags().StringVar(&v.view, "view", "", "tables to show: "+strings.Join(views, ", "))
	cmd.Flags().StringVar(&v.order, "sort", "load", "order of the load: "+strings.Join(orderNames(), ", "))
	cli.CompleteFlag(cmd, "view", views...)
	cli.CompleteFlag(cmd, "sort", orderNames()...)
	return cmd
}

func (v *viewer) run(ctx context.Context) error {
	if v.interval < intervalMin {
		return fmt.Errorf("--interval must be at least %s", intervalMin)
	}
	if v.kind != "" {
		v.view = cmp.Or(v.view, views[viewActors])
	}
	chosen, err := choose(cmp.Or(v.view, views[viewOverview]), v.order)
	if err != nil {
		return err
	}
	if err := v.env.AskPassword(ctx); err != nil {
		return err
	}
	f := frame{choice: chosen}
	members, err := memberlist.Find(ctx, v.env, v.env.Endpoints())
	if errors.Is(err, cli.ErrSeveralClusters) {
		return err
	} else if err != nil {
		f.Warning, members = err.Error(), memberlist.Bare(v.env)
	}
	f.setMembers(members)
	if out, ok := v.env.Out.(*os.File); ok && cli.IsTerminal(out) && os.Getenv("TERM") != "dumb" &&
		!v.once && !v.env.JSON() {
		return v.live(ctx, out, f, members)
	}
	cli.Each(f.Members, func(i int, m member) { f.Members[i] = v.fetchWithRates(ctx, m) })
	if ctx.Err() != nil {
		return ctx.Err()
	}
	f.rank()
	err = cli.Print(v.env, f, func(w io.Writer) {
		width := unlimited
		if out, ok := v.env.Out.(*os.File); ok && cli.IsTerminal(out) {
			width, _ = screenSize(out)
		}
		lines := slices.Concat(f.memberLines(width), f.problemLines(width))
		for _, table := range f.tables(width) {
			lines = append(append(lines, ""), table...)
		}
		_, _ = fmt.Fprintln(w, strings.Join(lines, "\n"))
	})
	if err == nil && !slices.ContainsFunc(f.Members, func(m member) bool { return m.State == stateUp }) {
		return errors.New("no member shows its mailboxes")
	}
	return err
}
