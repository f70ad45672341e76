package recoverycmd

import (
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"troupe/cmd/internal/backup/objectstore"
	"troupe/cmd/troupectl/internal/cli"
	"troupe/proto"
)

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
			a, err := src.backup()
			if err != nil {
				return err
			}
			objectstore.CreateReadable(a.Store)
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
	cmd.Flags().BoolVar(&force, "force", false, "Take the backup even from a cluster that may still run")
	cli.CompleteFlag(cmd, "to")
	return cmd
}

func (r transferReport) print(w io.Writer) {
	fmt.Fprintln(w, "The backup now belongs to cluster", r.Owner)
	if len(r.Dismissed) > 0 {
		fmt.Fprintln(w, "These stop writing to it, and with auto also stop serving:",
			cli.Text(strings.Join(r.Dismissed, ", ")))
	}
}
