package backuprules

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/node/autobootstrap"
	"troupe/cmd/node/internal/config"
	"troupe/proto"
)

// A volume that was missing during a restore can come back later. Nothing on that volume shows that its cluster has
// been replaced; only the continuous backup does. So a member checks the backup before it takes part in raft, and again
// before it writes to the backup. There are two rules:
//
//   - The backup's owner record, which lists the clusters that may write to it, must not name a successor of the
//     member's cluster.
//   - If the backup has no data of the member's cluster yet, the backup must still end where it ended when that cluster
//     was bootstrapped. If the backup has grown, the old volumes have come back and served in the meantime, and the
//     member's cluster lacks their writes. This rule does not apply if the member's cluster is a copy of another
//     cluster, because the original is expected to keep writing.

// SupersededError means that the continuous backup contains a later timeline than the member's data, for example
// because a restore has replaced the member's cluster.
type SupersededError string

func (e SupersededError) Error() string { return string(e) }

// LastResult returns the stored result of the last Check that could read the continuous backup. That is a
// SupersededError if the backup showed the member's data to be outdated, and otherwise nil. Any other error means that
// the stored result could not be read.
func (b *Backup) LastResult(cluster proto.ClusterID) error {
	m, err := b.readMemo()
	if err != nil {
		return err
	}
	return b.withChoices(m.Superseded, cluster)
}

func (b *Backup) withChoices(result SupersededError, cluster proto.ClusterID) error {
	if result == "" {
		return nil
	}
	return fmt.Errorf("%w. Either may have writes that the other lacks. To keep this data, as when the other was only a "+
		"drill, make sure that no member of the other cluster serves, and run `%s`, or give this one's members a new "+
		"--backup-url. To go on with the other cluster, start this member on its volume from that time, or move this data "+
		"directory aside", result, b.transferCommand(cluster.String()))
}

// Check returns a SupersededError if the continuous backup shows that the data of the given cluster is outdated:
// another cluster has replaced it, or has written data that it lacks. If the backup is empty, Check returns the stored
// result of the previous check. Any other error means that the check could not be made. names are the names of the
// backup's chains, its unbroken series of base backups and log segments.
func (b *Backup) Check(ctx context.Context, cluster proto.ClusterID, names []string) error {
	if len(names) == 0 {
		return b.LastResult(cluster)
	}
	before, err := b.readMemo()
	if err != nil {
		return err
	}
	now, err := b.updateMemo(ctx, before, cluster.String(), names)
	if err != nil {
		return err
	}
	if now != before {
		if err := b.writeMemo(config.DataDir(b.Config), now); err != nil {
			b.Log.Warn().Err(err).Msg("could not record what the backup says of this member's data")
		}
	}
	return b.withChoices(now.Superseded, cluster)
}

// updateMemo checks cluster against the backup, and returns the memo m with the result of that check in Superseded.
func (b *Backup) updateMemo(ctx context.Context, m memo, cluster string, names []string) (memo, error) {
	if !slices.ContainsFunc(names, func(chain string) bool { return continuous.ClusterOf(chain) != cluster }) {
		return memo{Backup: m.Backup}, nil
	}
	owner, err := b.continuousBackup().Owner(ctx, names)
	if err != nil {
		return m, err
	}
	if owner.Damage != nil {
		return m, owner.Doubt(cluster) // the owner record is corrupt, so keep the previous result
	}
	replaced, err := b.replacement(ctx, owner, cluster, names)
	claim := owner.ClaimOf(cluster)
	switch {
	case err != nil:
	case replaced != "" || continuous.HasChainOf(names, cluster) || claim != nil && claim.Transferred:
		m = memo{Backup: m.Backup, Superseded: replaced}
	case m.Source == nil: // keep the previous result: deleting this cluster's chains does not make its data current
	case b.mayWrite(owner, cluster, m) || !owner.Recorded && m.Source.Cluster == "":
		m.Superseded, err = b.grownSince(ctx, m.Source, cluster)
	default:
		m.Superseded = ""
	}
	return m, err
}

// replacement returns a SupersededError if another cluster has succeeded cluster as the backup's owner, and otherwise
// "". It reads the last log segment of each of the backup's chains (names) only if owner, the record of the clusters
// that may write, lists a possible successor, because reading them would delay every start.
func (b *Backup) replacement(ctx context.Context, owner *continuous.Owner, cluster string, names []string) (
	SupersededError, error) {
	if !owner.Challenged(cluster) {
		return "", nil
	}
	heads, err := b.continuousBackup().Heads(ctx, names)
	next := owner.Successor(cluster, heads)
	if err != nil || next == nil {
		return "", err
	}
	what := "a restore has replaced it"
	if slices.Contains(owner.Dismissed, cluster) {
		what = "its backup was transferred"
	}
	return SupersededError(fmt.Sprintf("%s. The backup at %s has passed from its cluster %s to cluster %s, which begins "+
		"with %v", what, b.Store, cluster, next[0].Cluster(), next.Origin().At)), nil
}

func (b *Backup) grownSince(ctx context.Context, source *autobootstrap.Backup, cluster string,
) (SupersededError, error) {
	a, chains, err := b.read(ctx, config.InitialRestoreConfig{})
	if err != nil || len(chains) == 0 ||
		slices.ContainsFunc(chains, func(c *continuous.Chain) bool { return c.Cluster() == cluster }) {
		return "", err
	}
	now := describe(ctx, a, chains, config.InitialRestoreConfig{})
	if now.Cluster != "" && now.Cluster == source.Cluster && now.Index <= source.Index {
		return "", nil
	}
	return SupersededError(fmt.Sprintf("the backup at %s holds entries of another cluster that were not there when this "+
		"one was founded; `troupectl backup list %s` shows them", b.Store, b.sourceFlags())), nil
}

// IsSuperseded reports whether an error of Check is a SupersededError, as opposed to a failure to make the check.
func IsSuperseded(err error) bool {
	_, is := errors.AsType[SupersededError](err)
	return is
}
