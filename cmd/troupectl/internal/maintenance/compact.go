// Package maintenance implements compact, defrag, alarm, downgrade and move-leader, with etcdctl's syntax.
package maintenance

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/cmd/troupectl/internal/cli"
)

// rewriteTimeout replaces the default --command-timeout for a physical compaction and for a defragmentation, which both
// process the whole database.
const rewriteTimeout = time.Hour

// currentRevision is the word that stands for the newest revision in the argument of compact.
const currentRevision = "current"

type compaction struct {
	Revision int64 `json:"revision"`
	// Already is true if an earlier compaction had already reached the revision.
	Already bool `json:"already_compacted"`
}

// Compact returns the compact command.
func Compact(e *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "compact REVISION", Aliases: []string{"compaction"}, Short: "Discard the history before a revision",
		Long: "Discards the history before REVISION, which is a number or \"current\", on all members. The current keys\n" +
			"stay, and watches that are further behind are canceled. The files shrink only with \"troupectl defrag\".",
		Args:              cli.Args(0, 1),
		ValidArgsFunction: cobra.FixedCompletions([]string{currentRevision}, cobra.ShellCompDirectiveNoFileComp),
	}
	physical := cmd.Flags().Bool("physical", false, "wait until the old revisions are removed from the database")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 { // REVISION has no default, because a compaction cannot be undone
			return errors.New("say how much history to discard\n" +
				"  `troupectl compact current` discards all of it; the current keys stay\n" +
				"  `troupectl compact REVISION` discards what is older; \"troupectl status\" shows the current revision")
		}
		revision, err := strconv.ParseInt(args[0], 10, 64)
		if args[0] != currentRevision && (err != nil || revision < 0) {
			return errors.New(`REVISION must be a number or "current"; "troupectl status" shows the current revision`)
		}
		client, err := e.Admin(cmd.Context())
		if err != nil {
			return err
		}
		defer client.Close()
		if args[0] == currentRevision {
			if revision, err = newestRevision(cmd.Context(), e, client); err != nil {
				return e.ExplainNoResponse(cmd.Context(), err)
			}
		}
		err = compact(cmd.Context(), e, client, revision, *physical)
		result := compaction{Revision: revision, Already: errors.Is(err, rpctypes.ErrCompacted)}
		if err != nil && !result.Already {
			return e.ExplainNoResponse(cmd.Context(), err)
		}
		return cli.Print(e, result, func(w io.Writer) {
			if result.Already {
				fmt.Fprintf(w, "revision %d is already compacted\n", revision)
			} else {
				fmt.Fprintln(w, "compacted revision", revision)
			}
		})
	}
	return cmd
}

// newestRevision returns the cluster's current revision. It uses a linearizable read, so that the compaction also
// covers keys that were just deleted.
func newestRevision(ctx context.Context, e *cli.Env, client *clientv3.Client) (int64, error) {
	ctx, cancel := e.Timeout(ctx)
	defer cancel()
	r, err := client.Get(ctx, "\x00", clientv3.WithCountOnly())
	if err != nil {
		return 0, err
	}
	return r.Header.GetRevision(), nil
}

func compact(ctx context.Context, e *cli.Env, client *clientv3.Client, revision int64, physical bool) error {
	short, cancel := e.Timeout(ctx)
	defer cancel()
	if !physical {
		_, err := client.Compact(short, revision)
		return err
	}
	// Check for a quorum with the short timeout first. Without a quorum, the compaction would wait for all of
	// rewriteTimeout.
	if _, err := client.MemberList(short); err != nil {
		return err
	}
	long, cancel := e.TimeoutOr(ctx, rewriteTimeout)
	defer cancel()
	_, err := client.Compact(long, revision, clientv3.WithCompactPhysical())
	return err
}
