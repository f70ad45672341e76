package recoverycmd

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/troupectl/internal/cli"
	"troupe/proto"
)

// allowForeign refuses the keys of another cluster, or warns of them if --chain has asked for them.
func (r *reverter) allowForeign(problem, chain string) error {
	if r.backup.chain == "" {
		return fmt.Errorf("%s\n  check --url and its variable; only if those keys are to replace this cluster's, "+
			"as after a restore, add --chain %s", problem, chain)
	}
	fmt.Fprintf(r.env.Err, "Warning: %s. Because of --chain, its keys replace this cluster's.\n", cli.Text(problem))
	return nil
}

// withChainWarning completes an error that may offer --chain.
func withChainWarning(err error, chains []*continuous.Chain, cluster proto.ClusterID) error {
	for _, c := range chains {
		if c.Cluster() != cluster.String() {
			err = fmt.Errorf("%w\n  chain %s is of cluster %s, but this is cluster %v", err, c.Name, c.Cluster(), cluster)
		}
	}
	return fmt.Errorf("%w\n  --chain accepts a chain whichever cluster wrote it, so try it with --dry-run first", err)
}

// keysDigest sums up keys with their values and revisions.
type keysDigest uint64

func (d *keysDigest) add(kv *mvccpb.KeyValue) {
	sum := crc32.ChecksumIEEE(fmt.Appendf(nil, "%d %q", kv.ModRevision, kv.Key))
	*d += keysDigest(crc32.Update(sum, crc32.IEEETable, kv.Value))
}

// checkTimeline compares the backup's keys with what the cluster knows of the same revision. The ID is not enough,
// because clusters that were started with the same flags share it.
func (r *reverter) checkTimeline(ctx context.Context, plan *revertPlan, keys comparison) error {
	to := plan.to
	if to.chain == "" || to.foreign {
		return nil
	}
	var own keysDigest
	var agrees bool
	switch err := r.readHistory(ctx, to.revision, own.add); {
	case err == nil:
		agrees = own == to.digest
	case errors.Is(err, rpctypes.ErrCompacted):
		agrees = keys.unchangedOnesAgree(to.revision)
	case !errors.Is(err, rpctypes.ErrFutureRev):
		return err
	}
	if agrees {
		return nil
	}
	return r.allowForeign(fmt.Sprintf("this cluster never had the backup's revision %d, which is of another cluster "+
		"with the same ID, or from before a restore", to.revision), to.chain)
}

// unchangedOnesAgree reports whether the target has each key that was last written by its revision.
func (c comparison) unchangedOnesAgree(target int64) bool {
	for _, k := range c {
		if k.modRevision != 0 && k.modRevision <= target && !k.sameValue {
			return false
		}
	}
	return true
}
