// Package membercmd implements the member commands, with etcdctl's flags and output.
package membercmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/memberlist"
	"troupe/proto/urltext"
)

// Command returns the member command.
func Command(e *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "member", Short: "List, add, update, promote and remove members",
		RunE: func(*cobra.Command, []string) error {
			return errors.New("member needs one of list, add, update, promote and remove")
		},
	}
	cmd.AddCommand(list(e), add(e), update(e), promote(e), remove(e))
	return cli.Offer(cmd, cli.FormatFields, cli.FormatProtobuf)
}

func list(e *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "list", Short: "Print each member's ID, state, name, peer URLs, client URLs and whether it is a learner",
		Args: cli.Args(0, 0), ValidArgsFunction: cobra.NoFileCompletions,
	}
	consistency := e.Consistency(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		connect, opts, err := consistency()
		if err != nil {
			return err
		}
		r, err := cli.Call(cmd.Context(), e, connect,
			func(ctx context.Context, c *clientv3.Client) (*clientv3.MemberListResponse, error) {
				return c.MemberList(ctx, opts...)
			})
		if err != nil {
			return err
		}
		return printResponse(e, (*pb.MemberListResponse)(r), func(w io.Writer) { printList(e, w, r.Members) })
	}
	return cmd
}

func add(e *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "add NAME --peer-urls URLS", Short: "Add a member, and print the variables to start it with",
		Args: cli.Args(1, 1), ValidArgsFunction: cobra.NoFileCompletions,
	}
	urls := peerURLs(cmd)
	learner := cmd.Flags().Bool("learner", false, "add it without a vote, so that a mistake cannot cost the quorum")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if args[0] == "" || strings.ContainsAny(args[0], ",=") {
			return errors.New(`NAME cannot be empty or contain "," or "="`)
		}
		r, err := cli.Call(cmd.Context(), e, e.Admin,
			func(ctx context.Context, c *clientv3.Client) (*clientv3.MemberAddResponse, error) {
				if *learner {
					return c.MemberAddAsLearner(ctx, urltext.PlainAll(*urls))
				}
				return c.MemberAdd(ctx, urltext.PlainAll(*urls))
			})
		if err != nil {
			return err
		}
		return printResponse(e, (*pb.MemberAddResponse)(r), func(w io.Writer) { printAdded(w, args[0], r) })
	}
	return cmd
}

func update(e *cli.Env) *cobra.Command {
	cmd := &cobra.Command{Use: "update NAME|ID --peer-urls URLS", Short: "Change a member's peer URLs"}
	urls := peerURLs(cmd)
	return byID(e, cmd, "updated in", func(ctx context.Context, c *clientv3.Client, id uint64) (response, error) {
		r, err := c.MemberUpdate(ctx, id, urltext.PlainAll(*urls))
		return (*pb.MemberUpdateResponse)(r), err
	})
}

func promote(e *cli.Env) *cobra.Command {
	cmd := &cobra.Command{Use: "promote NAME|ID", Short: "Make a learner a voting member"}
	return byID(e, cmd, "promoted in", func(ctx context.Context, c *clientv3.Client, id uint64) (response, error) {
		r, err := c.MemberPromote(ctx, id)
		if errors.Is(err, rpctypes.ErrNotLeader) { // a follower cannot forward a client certificate, only a token
			r, err = promoteAtLeader(ctx, e, c, id)
		}
		return (*pb.MemberPromoteResponse)(r), err
	})
}

func promoteAtLeader(ctx context.Context, e *cli.Env, c *clientv3.Client, id uint64,
) (*clientv3.MemberPromoteResponse, error) {
	leader, err := memberlist.Leader(ctx, e, c)
	if err != nil {
		return nil, err
	}
	connection, err := leader.Reach(ctx, e)
	if err != nil {
		return nil, fmt.Errorf("only the leader, %s, can promote; make it the one endpoint: %w", leader.Name, err)
	}
	defer connection.Close()
	return connection.MemberPromote(ctx, id)
}

func remove(e *cli.Env) *cobra.Command {
	cmd := &cobra.Command{Use: "remove NAME|ID", Short: "Remove a member permanently"}
	return byID(e, cmd, "removed from", func(ctx context.Context, c *clientv3.Client, id uint64) (response, error) {
		r, err := c.MemberRemove(ctx, id)
		return (*pb.MemberRemoveResponse)(r), err
	})
}

// byID completes cmd so that it calls change for the member whose name or ID is the command's argument. outcome is the
// wording for the success message, such as "removed from".
func byID(e *cli.Env, cmd *cobra.Command, outcome string,
	change func(context.Context, *clientv3.Client, uint64) (response, error),
) *cobra.Command {
	cmd.Args, cmd.ValidArgsFunction = cli.Args(1, 1), e.Complete(SuggestIDs)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		var id uint64
		r, err := cli.Call(cmd.Context(), e, e.Admin, func(ctx context.Context, c *clientv3.Client) (_ response, err error) {
			if id, err = findID(ctx, c, args[0]); err != nil {
				return nil, err
			}
			return change(ctx, c, id)
		})
		if err != nil {
			return err
		}
		return printResponse(e, r, func(w io.Writer) { printOutcome(w, id, outcome, r.GetHeader()) })
	}
	return cmd
}

func peerURLs(cmd *cobra.Command) *[]string {
	urls := cmd.Flags().StringSlice("peer-urls", nil, "`URLs` at which the other members reach it")
	cmd.PreRunE = func(*cobra.Command, []string) error {
		if len(*urls) == 0 {
			return errors.New("--peer-urls is required, for example --peer-urls=http://HOST:2380")
		}
		for _, url := range *urls {
			url = strings.TrimSpace(url)
			if !strings.Contains(url, "://") && !strings.HasPrefix(url, "unix:") &&
				!strings.HasPrefix(url, "unixs:") {
				return fmt.Errorf("--peer-urls: %q has no scheme; put http:// or https:// before it", url)
			}
		}
		return nil
	}
	return urls
}

// SuggestIDs completes a member ID.
func SuggestIDs(ctx context.Context, c *clientv3.Client, typed string) (words []string, _ cobra.ShellCompDirective) {
	r, err := c.MemberList(ctx, clientv3.WithSerializable())
	if err != nil {
		return nil, cobra.ShellCompDirectiveDefault
	}
	for _, m := range r.Members {
		word := memberlist.Hex(m.ID)
		if cli.ShellSafe(m.Name) {
			word = cobra.CompletionWithDesc(word, cmp.Or(m.Name, "unstarted"))
		}
		if strings.HasPrefix(word, typed) {
			words = append(words, word)
		}
	}
	return words, cobra.ShellCompDirectiveDefault
}
