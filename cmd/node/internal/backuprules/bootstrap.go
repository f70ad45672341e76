package backuprules

import (
	"context"
	"errors"
	"fmt"

	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/internal/backup/objectstore"
	"troupe/cmd/node/internal/config"
	"troupe/proto"
)

// ErrClusterInBackup means that a member is about to bootstrap a cluster that, according to the continuous backup, has
// already run.
var ErrClusterInBackup = errors.New("--backup-url holds a backup of the cluster that it would found")

// CheckBootstrap checks that the cluster which a member plans to bootstrap has not run before. It returns
// ErrClusterInBackup if the continuous backup has data of the planned cluster. It also does so if the backup has data
// of another cluster, such as a restored one, and records a member with this member's name, peer addresses and cluster
// token among its owners. Any other error means that the check could not be made.
//
// CheckBootstrap calls answered after each response from the object store.
func (b *Backup) CheckBootstrap(ctx context.Context, planned proto.ClusterID, answered func()) error {
	a := continuous.Backup{Store: objectstore.Observed{Store: b.Store, Progress: func(context.Context) { answered() }}}
	chains, err := a.ChainNames(ctx)
	if err != nil || len(chains) == 0 {
		return err
	}
	if !continuous.HasChainOf(chains, planned.String()) {
		if owner, err := a.RecordedOwner(ctx); err != nil || !b.isMemberOf(owner) {
			return err
		}
	}
	return fmt.Errorf("%w, and no member of that answers. Mount the volume of %s, or start the other members. If all "+
		`have lost their data, see "Restore the cluster" in docs/restore.md. To start empty, choose another --backup-url `+
		"or --initial-cluster-token", ErrClusterInBackup, config.DataDir(b.Config))
}
