package recoverycmd

import (
	"context"
	"fmt"
	"io"
	"math"

	"github.com/spf13/cobra"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"troupe/cmd/internal/backup/replay"
	"troupe/cmd/troupectl/internal/cli"
	"troupe/proto"
)

// exportKeysPerWrite is how many keys are printed together.
const exportKeysPerWrite = 64

// exported is one line of the output of `backup export -w json`, which is also the input of `backup import`.
type exported struct {
	Key            []byte `json:"key"`
	Value          []byte `json:"value"`
	CreateRevision int64  `json:"create_revision"`
	ModRevision    int64  `json:"mod_revision"`
	Version        int64  `json:"version"`
	Lease          int64  `json:"lease,omitempty"`
	// LeaseTTL is the TTL that was granted, in seconds.
	LeaseTTL int64 `json:"lease_ttl,omitempty"`
}

func exportCommand(e *cli.Env) *cobra.Command {
	var src source
	var to bound
	var temp scratch
	var keys selection
	cmd := &cobra.Command{
		Use: "export PREFIX...", Short: "Print keys as of a moment", Args: cli.Args(1, math.MaxInt),
		Long: "Prints the keys with the prefixes as of a moment, by default the latest; \"\" selects all keys.\n" +
			"With -w json each line has a key, its value and its lease, and `troupectl backup import` reads it.",
		Example: "  troupectl backup export /config/ /flags/ --url /backups --to-revision 4711 -w json >config.jsonl\n" +
			"  troupectl backup export /pods/web-1 --exact --url /backups --to-time '10 minutes ago'\n" +
			"  troupectl backup export /registry/ --kubernetes-namespace shop --url /backups --to-revision 293 -w json",
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := keys.parse(cmd, args); err != nil {
				return err
			}
			target, err := to.target(cmd, e.Err)
			if err != nil {
				return err
			}
			s, err := src.openFor(cmd.Context(), e, target)
			if err != nil {
				return err
			}
			plan, err := s.Choose(cmd.Context(), s.chains, target)
			if err != nil {
				return err
			}
			return temp.use(cmd.Context(), func(database string) error {
				return s.export(cmd.Context(), e, plan, database, keys)
			})
		},
	}
	src.addFlags(cmd)
	keys.addFlags(cmd)
	to.addTargetFlags(cmd)
	temp.addFlag(cmd)
	return cmd
}

func (s *session) export(ctx context.Context, e *cli.Env, plan replay.Plan, database string, keys selection) error {
	var pending []exported
	flush := func() error {
		defer func() { pending = pending[:0] }()
		return written(cli.PrintEach(e, pending, func(w io.Writer, pair exported) {
			fmt.Fprintf(w, "%s\n%s\n", e.Bytes(pair.Key), e.Bytes(pair.Value))
		}))
	}
	count := 0
	result, err := s.Restore(ctx, plan, database, func(store *replay.Store) error {
		s.bar.Clear()
		return keys.each(ctx, store, func(kv *mvccpb.KeyValue) error {
			lease, _ := store.State().Lease(proto.LeaseID(kv.Lease))
			pending = append(pending, exported{kv.Key, append([]byte{}, kv.Value...), kv.CreateRevision, kv.ModRevision,
				kv.Version, kv.Lease, lease.TTL})
			count++
			if len(pending) < exportKeysPerWrite {
				return nil
			}
			return flush()
		})
	})
	s.bar.Clear()
	if err == nil {
		err = flush()
	}
	if err == nil {
		fmt.Fprintf(e.Err, "Keys as of %s (chain %s): %d\n", describe(result.RestorePoint), result.Chain, count)
	}
	return err
}
