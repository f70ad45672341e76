package archivecmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"troupe/cmd/internal/backup/archive"
	"troupe/cmd/troupectl/internal/cli"
	"troupe/proto"
)

// silenceMin is twice the interval at which an idle cluster writes.
const silenceMin = 2 * time.Minute

type transferReport struct {
	Owner     string   `json:"owner"`
	Dismissed []string `json:"dismissed"`
}

func transferCommand(e *cli.Env) *cobra.Command {
	var src source
	var to string
	var force bool
	cmd := &cobra.Command{
		Use: "transfer --to CLUSTER-ID", Short: "Give the backup to another cluster", Args: cli.Args(0, 0),
		Long: "Makes one cluster the backup's owner, as after the loss of a site. Its log and doctor print the command.\n" +
			"All others stop writing there, and their members with --initial-cluster-state=auto stop serving.\n" +
			"Nothing is deleted, and another transfer undoes it.",
		RunE: func(cmd *cobra.Command, _ []string) error {
			id, err := strconv.ParseUint(to, 16, 64)
			if err != nil || id == 0 {
				return errors.New("--to needs the ID of a cluster, in hexadecimal, as its log and `backup list` print it")
			}
			a, err := src.archive()
			if err != nil {
				return err
			}
			r := transferReport{Owner: proto.ClusterID(id).String()}
			if !force {
				if err := checkOwnerIsSilent(cmd.Context(), a, r.Owner); err != nil {
					return err
				}
			}
			r.Dismissed, err = a.Transfer(cmd.Context(), r.Owner)
			if err != nil {
				return err
			}
			return cli.Print(e, r, r.print)
		},
	}
	src.addStoreFlags(cmd)
	cmd.Flags().StringVar(&to, "to", "", "The ID of the cluster that writes the backup from now on")
	cmd.Flags().BoolVar(&force, "force", false, "Take the backup even from a cluster that has just written to it")
	cli.CompleteFlag(cmd, "to")
	return cmd
}

// checkOwnerIsSilent keeps a command that was pasted from a drill's log from stopping production.
func checkOwnerIsSilent(ctx context.Context, a archive.Archive, next string) error {
	names, err := a.ChainNames(ctx)
	if err != nil {
		return err
	}
	heads, err := a.Heads(ctx, names)
	if err != nil {
		return err
	}
	for _, c := range heads {
		if c.Cluster() == next || c.Head == nil {
			continue
		}
		if age := time.Since(c.Head.Segment.End.Time); age < silenceMin {
			return fmt.Errorf("cluster %s wrote to this backup %v ago, so it may still run. A transfer ends its backup, and "+
				"stops its members if they use auto. A drill needs no transfer. If that cluster is to go, add --force",
				c.Cluster(), max(age, 0).Round(time.Second))
		}
	}
	return nil
}

func (r transferReport) print(w io.Writer) {
	fmt.Fprintln(w, "The backup now belongs to cluster", r.Owner)
	if len(r.Dismissed) > 0 {
		fmt.Fprintln(w, "These stop writing to it, and with auto also stop serving:",
			cli.Text(strings.Join(r.Dismissed, ", ")))
	}
}
