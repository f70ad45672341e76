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

// allowForeign handles a backup that belongs to another cluster, as described by problem. It returns an error unless
// the user has chosen that cluster's chain (its series of base backups and log segments) with --chain, in which case it
// only prints a warning.
func (r *reverter) allowForeign(problem, chain string) error {
	if r.backup.chain == "" {
		return fmt.Errorf("%s\n  check --url and its variable; only if those keys are to replace this cluster's, "+
			"as after a restore, add --chain %s", problem, chain)
	}
	fmt.Fprintf(r.env.Err, "Warning: %s. Because of --chain, its keys replace this cluster's.\n", cli.Text(problem))
	return nil
}

// withChainWarning extends an error that may suggest --chain. It names the chains that belong to other clusters, and
// warns that --chain accepts those too.
func withChainWarning(err error, chains []*continuous.Chain, cluster proto.ClusterID) error {
	for _, c := range chains {
		if c.Cluster() != cluster.String() {
			err = fmt.Errorf("%w\n  chain %s is of cluster %s, but this is cluster %v", err, c.Name, c.Cluster(), cluster)
		}
	}
	return fmt.Errorf("%w\n  --chain accepts a chain whichever cluster wrote it, so try it with --dry-run first", err)
}

// keysDigest is an order-independent checksum of a set of keys, with their values and modification revisions.
type keysDigest uint64

func (d *keysDigest) add(kv *mvccpb.KeyValue) {
	sum := crc32.ChecksumIEEE(fmt.Appendf(nil, "%d %q", kv.ModRevision, kv.Key))
	*d += keysDigest(crc32.Update(sum, crc32.IEEETable, kv.Value))
}

// checkTimeline checks that the keys read from the backup are an earlier state of this very cluster. It compares them
// with the cluster's own keys at the same revision. If that revision is compacted, it compares only the keys that have
// not changed since. With --chain, a mismatch is only a warning.
//
// Comparing cluster IDs is not enough, because clusters that were bootstrapped with the same flags have the same ID.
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

// unchangedOnesAgree reports whether every present key that was last written at or before the revision target has the
// same value in the target's data.
func (c comparison) unchangedOnesAgree(target int64) bool {
	for _, k := range c {
		if k.modRevision != 0 && k.modRevision <= target && !k.sameValue {
			return false
		}
	}
	return true
}
