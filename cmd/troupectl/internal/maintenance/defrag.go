package maintenance

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/elsewhere"
	"troupe/cmd/troupectl/internal/memberlist"
	"troupe/proto/bytesize"
)

var (
	errUnfinished = errors.New("it did not finish within --command-timeout, and may still be defragmenting")
	errNotTried   = errors.New("not tried, so that two members are not busy at once")
	errLearner    = errors.New("a learner refuses to defragment unless it is read-only; promote it first, " +
		`which needs a quorum, or stop it and use "etcdutl defrag"`)
)

type defragmentation struct {
	// Member is the member's name if --cluster is set, and otherwise its endpoint.
	Member      string  `json:"member"`
	Endpoint    string  `json:"endpoint,omitempty"`
	BytesBefore int64   `json:"bytes_before,omitempty"`
	BytesAfter  int64   `json:"bytes_after,omitempty"`
	Seconds     float64 `json:"seconds,omitempty"`
	Error       string  `json:"error,omitempty"`
}

// Defrag returns the defrag command.
func Defrag(e *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "defrag", Short: "Shrink the database file of each endpoint, one at a time",
		Long: "Rewrites the database of each endpoint without its free pages, one at a time and the leader last.\n" +
			"A member needs disk space for the copy. Each may take an hour, unless --command-timeout is set.",
		Args: cli.Args(0, 0), ValidArgsFunction: cobra.NoFileCompletions,
	}
	all := cmd.Flags().Bool("cluster", false, "defragment every started member")
	cmd.Flags().String("data-dir", "", "")
	cobra.CheckErr(cmd.Flags().MarkHidden("data-dir"))
	cmd.RunE = func(cmd *cobra.Command, _ []string) (err error) {
		if cmd.Flags().Changed("data-dir") {
			return errors.New("defrag works on running members; for a stopped one, " + elsewhere.Use("etcdutl defrag"))
		}
		members := memberlist.Bare(e)
		if *all {
			if members, err = memberlist.Find(cmd.Context(), e, e.Endpoints()); err != nil {
				return err
			}
			members = slices.DeleteFunc(members, func(m memberlist.Member) bool { return len(m.Endpoints) == 0 })
		}
		return defragmentAll(cmd.Context(), e, leaderLast(cmd.Context(), e, members))
	}
	return cmd
}

// leaderLast returns the members with the leader moved to the end, so that a problem with the defragmentation shows on
// a follower first. An etcd member serves no requests while it defragments.
func leaderLast(ctx context.Context, e *cli.Env, members []memberlist.Member) []memberlist.Member {
	if len(members) < 2 {
		return members
	}
	var followers, leaders []memberlist.Member
	for i, s := range memberlist.Statuses(ctx, e, members) {
		if s != nil && s.Leader == s.Header.GetMemberId() {
			leaders = append(leaders, members[i])
		} else {
			followers = append(followers, members[i])
		}
	}
	return append(followers, leaders...)
}

func defragmentAll(ctx context.Context, e *cli.Env, members []memberlist.Member) error {
	results, busy := make([]defragmentation, len(members)), false
	var failures []error
	for i, m := range members {
		r, err := &results[i], errNotTried
		r.Member = m.Name
		if !busy {
			err = r.run(ctx, e, m)
		}
		busy = busy || errors.Is(err, errUnfinished)
		if err != nil {
			r.Error = err.Error()
			if m.ID != "" || errors.Is(err, errNotTried) { // otherwise the error already begins with the endpoint
				err = fmt.Errorf("%s: %w", m.Name, err)
			}
			failures = append(failures, fmt.Errorf("  %w", err))
		} else if !e.JSON() {
			if err := cli.Print(e, r, r.write); err != nil {
				return err
			}
		}
	}
	if len(failures) > 0 {
		summary := fmt.Errorf("%d of %d members were not defragmented", len(failures), len(members))
		failures = slices.Insert(failures, 0, summary)
	}
	return errors.Join(append(failures, cli.Print(e, results, func(io.Writer) {}))...)
}

func (d *defragmentation) run(ctx context.Context, e *cli.Env, m memberlist.Member) error {
	c, err := m.Reach(ctx, e)
	if err != nil {
		return err
	}
	defer c.Close()
	d.Endpoint = m.Printed(c.Endpoint)
	d.BytesBefore = c.Initial.DbSize
	long, cancel := e.TimeoutOr(ctx, rewriteTimeout)
	defer cancel()
	began := time.Now()
	if _, err := c.Maintenance().Defragment(long, &pb.DefragmentRequest{}); err != nil {
		// Compare with the clock rather than checking long.Err, because the member may notice the deadline before the context
		// does.
		if deadline, _ := long.Deadline(); !time.Now().Before(deadline) {
			err = errUnfinished
		} else if cli.RefusedByLearner(err) {
			err = errLearner
		}
		return fmt.Errorf("%s: %w", c.Endpoint, rpctypes.Error(err))
	}
	d.Seconds = time.Since(began).Seconds()
	short, cancel := e.Timeout(ctx)
	defer cancel()
	if after, err := c.Maintenance().Status(short, &pb.StatusRequest{}); err == nil {
		d.BytesAfter = after.DbSize
	}
	return nil
}

// write prints the result for one member. The line begins like etcdctl's, and adds the sizes.
func (d *defragmentation) write(w io.Writer) {
	fmt.Fprintf(w, "Finished defragmenting etcd member[%s]. took %.3fs", cli.Text(d.Endpoint), d.Seconds)
	if d.BytesAfter > 0 {
		fmt.Fprintf(w, ", from %s to %s", bytesize.Format(d.BytesBefore), bytesize.Format(d.BytesAfter))
	}
	fmt.Fprintln(w)
}
