package maintenance

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/cmd/troupectl/internal/cli"
)

// Downgrade returns the downgrade command.
func Downgrade(e *cli.Env) *cobra.Command {
	cmd := cli.Parent("downgrade", "Lower the cluster version, so that an older etcd can take over",
		cli.Leaf("validate VERSION", "Check that the cluster can go down to a version, such as 3.6", 1, 1,
			downgradeStep(e, "validate", clientv3.DowngradeValidate)),
		cli.Leaf("enable VERSION", "Lower the cluster version and each member's storage version", 1, 1,
			downgradeStep(e, "enable", clientv3.DowngradeEnable)),
		cli.Leaf("cancel", "Let the version rise again; after a move from etcd 3.5, this closes the way back", 0, 0,
			downgradeStep(e, "cancel", clientv3.DowngradeCancel)))
	return cli.DetailedExits(cli.Offer(cmd, cli.FormatProtobuf))
}

func downgradeStep(e *cli.Env, name string, action clientv3.DowngradeAction) func(context.Context, []string) error {
	return func(ctx context.Context, args []string) error {
		var version string
		if len(args) > 0 {
			version = args[0]
			if version == "" {
				return cli.Usage("VERSION is empty; name one such as 3.6")
			}
		}
		r, err := cli.Call(ctx, e, e.Admin,
			func(ctx context.Context, c *clientv3.Client) (*clientv3.DowngradeResponse, error) {
				return c.Downgrade(ctx, action, version)
			})
		if err != nil {
			return err
		}
		return cli.Show(e, r, cli.Forms{Protobuf: (*pb.DowngradeResponse)(r), Text: func(w io.Writer) {
			fmt.Fprintf(w, "Downgrade %s success, cluster version %s\n", name, e.Data(r.Version))
		}})
	}
}
