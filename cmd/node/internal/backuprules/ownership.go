package backuprules

import (
	"context"
	"fmt"
	"slices"
	"time"

	"troupe/cmd/internal/backup/backupactor"
	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/internal/shellword"
	"troupe/cmd/node/internal/config"
	"troupe/proto"
)

// Ownership decides whether a member's cluster may write to the continuous backup, and records the cluster as the
// backup's owner. It implements backupactor.Ownership.
type Ownership struct {
	*Backup
	Cluster proto.ClusterID
	// Silence returns how long the previous owner must have written nothing before this cluster may take the backup over.
	// It is continuous.Silence, except in a simulation.
	Silence func(flush time.Duration) time.Duration
}

// Claim records this cluster and this member in the continuous backup's owner record, which lists who may write to the
// backup. It fails with continuous.ErrNotOwner if the cluster may not write to the backup, or not yet. names are the
// names of the backup's chains, its unbroken series of base backups and log segments.
func (o Ownership) Claim(ctx context.Context, names []string, c backupactor.Claimant) error {
	return o.record(ctx, names, func(owner *continuous.Owner) error { return o.awaitSilence(ctx, owner, names, c) })
}

// record updates the continuous backup's owner record, which lists the clusters and members that may write to the
// backup. Claim and Confirm use it. If mayWrite allows this member to write, record calls the function object with the
// current record. object can still prevent the update by returning an error.
func (o Ownership) record(ctx context.Context, names []string, object func(*continuous.Owner) error) error {
	kept, err := o.readMemo()
	if err != nil {
		return err
	}
	a, cluster := o.continuousBackup(), o.Cluster.String()
	return a.UpdateOwner(ctx, names, func(owner *continuous.Owner) (bool, error) {
		if !o.mayWrite(owner, cluster, kept) {
			return false, o.refusal(owner)
		}
		if err := object(owner); err != nil {
			return false, err
		}
		if owner.Damage != nil {
			o.Log.Warn().Err(owner.Damage).Msg("this cluster goes on with its backup, which may have been transferred")
		}
		changed := o.addMembers(owner)
		switch {
		case !owner.Recorded && len(names) > 0 && owner.ClaimOf(cluster) == nil && kept.ByHand:
			owner.Clusters = append(owner.Clusters, continuous.Claim{Cluster: cluster, Unproven: true})
			return true, nil
		case !continuous.HasChainOf(names, cluster):
			heads, err := a.Heads(ctx, names)
			return owner.Succeed(cluster, heads) || changed, err
		}
		return changed, nil
	})
}

// Confirm fails with continuous.ErrNotOwner if another cluster has become the backup's owner since Claim.
func (o Ownership) Confirm(ctx context.Context) error {
	owner, err := o.continuousBackup().RecordedOwner(ctx)
	switch {
	case err != nil:
		return err
	case owner.Recorded && !o.mayWrite(owner, o.Cluster.String(), memo{}):
		return o.refusal(owner)
	case owner.Members[o.Config.Name] != "":
		return nil
	}
	// The owner record does not list this member. Either the record was lost, or the backup was transferred to another
	// cluster and back. Record the member again.
	names, err := o.continuousBackup().ChainNames(ctx)
	if err != nil || !continuous.HasChainOf(names, o.Cluster.String()) {
		return err
	}
	return o.record(ctx, names, func(*continuous.Owner) error { return nil })
}

func (o Ownership) refusal(owner *continuous.Owner) error {
	if owner.Damage != nil {
		return fmt.Errorf("%w or to this one, %s, which is not backed up: %w", continuous.ErrNotOwner, o.Cluster,
			owner.Damage)
	}
	return fmt.Errorf("%w, %s, so this one is not backed up. If it is a copy, give it its own --backup-url, or none. If "+
		"it takes the place of the other, make sure that that no longer serves, and run `%s`", continuous.ErrNotOwner,
		owner.Newest(), o.transferCommand(o.Cluster.String()))
}

func (b *Backup) transferCommand(cluster string) string {
	return "troupectl backup transfer --to " + cluster + " " + b.sourceFlags()
}

// sourceFlags returns the troupectl flags that select this backup, for commands that are printed in messages.
func (b *Backup) sourceFlags() string {
	flags := "--url " + shellword.Quote(b.Config.Archive.URL)
	if file := b.Config.Archive.CredentialsFile; file != "" {
		flags += " --credentials-file " + shellword.Quote(file)
	}
	return flags
}

// mayWrite reports whether this member may write to the backup on behalf of cluster. The memo kept matters only if the
// backup has no owner record.
func (b *Backup) mayWrite(owner *continuous.Owner, cluster string, kept memo) bool {
	switch {
	case len(owner.Clusters) == 0 || owner.ClaimOf(cluster) != nil:
		return true
	case slices.Contains(owner.Dismissed, cluster):
		return false
	case !owner.Recorded:
		return kept.Successor
	}
	return b.isMemberOf(owner)
}

func (b *Backup) isMemberOf(owner *continuous.Owner) bool {
	return owner.Members[b.Config.Name] == b.fingerprint()
}

func (b *Backup) fingerprint() string {
	return continuous.Fingerprint(b.Config.InitialClusterToken, config.URLStrings(b.Config.AdvertisePeerURLs))
}

// addMembers adds this member to owner, the record of who may write to the continuous backup, and reports whether that
// changed owner. A member's entry is a hash of its cluster token and peer addresses. If this member's entry is missing
// or outdated, and --initial-cluster lists this member, addMembers also adds the other members in that flag, so that
// each of them need not write an owner record of its own. It never overwrites another member's existing entry, because
// that member may have recorded the entry itself.
func (b *Backup) addMembers(owner *continuous.Owner) (changed bool) {
	if b.isMemberOf(owner) {
		return false
	}
	if owner.Members == nil {
		owner.Members = map[string]string{}
	}
	owner.Members[b.Config.Name] = b.fingerprint()
	// The error is ignored, because a member that has data may run with an invalid --initial-cluster.
	listed, _ := config.ParseCluster(b.Config.InitialCluster)
	for name, urls := range listed {
		if owner.Members[name] == "" && listed[b.Config.Name] != nil {
			owner.Members[name] = continuous.Fingerprint(b.Config.InitialClusterToken, urls)
		}
	}
	return true
}

// sharesMember reports whether any member in a restored database has the same name and peer addresses as a member of
// the planned new cluster.
func sharesMember(restored, planned []proto.Member) bool {
	return slices.ContainsFunc(restored, func(old proto.Member) bool {
		return slices.ContainsFunc(planned, func(m proto.Member) bool {
			return m.Name == old.Name && continuous.Fingerprint("", m.PeerURLs) == continuous.Fingerprint("", old.PeerURLs)
		})
	})
}
