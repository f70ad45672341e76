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

// ErrClusterInBackup means that a member would found a cluster that has run before.
var ErrClusterInBackup = errors.New("--backup-url holds a backup of the cluster that it would found")

// CheckBootstrap fails with ErrClusterInBackup if the archive has a chain of the planned cluster, or of one that a
// restore has made from the same flags. Any other error means that the answer is not known. It calls answered whenever
// the object store has answered.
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
