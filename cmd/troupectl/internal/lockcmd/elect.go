package lockcmd

import (
	"cmp"
	"context"
	"errors"

	"github.com/spf13/cobra"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/protobuf/proto"

	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/kv"
)

const electionSeconds = 60

// Elect returns the elect command.
func Elect(e *cli.Env) *cobra.Command {
	var listen bool
	var seconds int64
	cmd := cli.Leaf("elect NAME [VALUE]", "Stand in an election, or follow its leaders", 1, 2,
		func(ctx context.Context, args []string) error {
			switch {
			case listen == (len(args) == 2):
				return cli.Usage("give either a VALUE to stand in the election, or --listen to follow it")
			case listen:
				return observe(ctx, e, args[0])
			}
			return claim{name: args[0], value: args[1], seconds: positiveOr(seconds, electionSeconds)}.hold(ctx, e)
		})
	cmd.Long = "Waits to lead the election NAME, prints its key and VALUE, and leads until it is interrupted.\n" +
		"It fails as soon as it cannot be sure that it still leads."
	cmd.Flags().BoolVarP(&listen, "listen", "l", false, "print the key and value of each leader")
	cmd.Flags().Int64Var(&seconds, "ttl", electionSeconds, "`seconds` until a leader that has died is replaced")
	return cli.DetailedExits(cli.Offer(cmd, cli.FormatFields, cli.FormatProtobuf))
}

// observe prints the key and value of each leader of the election. It reads the leader at the revision of each change,
// so that it misses no leader unless its watch fails.
func observe(ctx context.Context, e *cli.Env, name string) error {
	client, err := e.Client(ctx)
	if err != nil {
		return err
	}
	defer client.Close()
	s := store{e, client, name}
	var printed *mvccpb.KeyValue
	var revision int64 // 0 reads the current revision
	for {
		r, err := s.get(ctx, s.prefix(), append(clientv3.WithFirstCreate(), clientv3.WithRev(revision))...)
		switch {
		case ctx.Err() != nil:
			return nil
		case errors.Is(err, rpctypes.ErrCompacted):
			revision = 0
			continue
		case err != nil:
			return err
		case len(r.Kvs) > 0 && !proto.Equal(r.Kvs[0], printed):
			printed = r.Kvs[0]
			if err := kv.ShowRange(e, &clientv3.GetResponse{Header: r.Header, Kvs: r.Kvs}); err != nil {
				return err
			}
		}
		revision = s.awaitChange(ctx, s.prefix(), cmp.Or(revision, r.Header.Revision), clientv3.WithPrefix())
	}
}
