package backupactor

import (
	"context"
	"slices"
	"strings"
	"time"

	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/internal/backup/objectstore"
)

// pruneAndLog executes a pruning plan, and logs the objects that were really deleted. Those can be fewer than planned,
// because nothing is deleted if plan.Proof, an object that identifies the object store, is missing or changed, and
// because the job may end early. The job writes the log line itself instead of leaving that to the core, because a
// stopping member does not wait for the job's result.
func (w *worker) pruneAndLog(ctx context.Context, plan continuous.Pruning, retention time.Duration) error {
	d := &deletions{Store: w.backup.Store}
	err := continuous.Backup{Store: d}.Prune(ctx, plan)
	if len(d.bases)+d.segments > 0 {
		w.cfg.Log.Info().Str("chain", plan.Chain).Strs("bases", d.bases).Int("segments", d.segments).
			Stringer("retention", retention).Msg("deleted from the backup archive")
	}
	return err
}

// deletions wraps an object store, and records the IDs of the deleted base backups and the number of deleted segments.
type deletions struct {
	objectstore.Store
	bases    []string
	segments int
}

func (d *deletions) Delete(ctx context.Context, name string) error {
	if err := d.Store.Delete(ctx, name); err != nil {
		return err
	}
	path := strings.Split(name, "/") // CHAIN/log/NUMBER, CHAIN/bases/ID or CHAIN/parts/ID/NUMBER
	if path[1] == "log" {
		d.segments++
	} else if !slices.Contains(d.bases, path[2]) {
		d.bases = append(d.bases, path[2])
	}
	return nil
}
