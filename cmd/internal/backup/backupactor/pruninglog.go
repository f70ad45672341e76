package backupactor

import (
	"context"
	"slices"
	"strings"
	"time"

	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/internal/backup/objectstore"
)

// pruneAndLog logs what the store has deleted, which is less than the plan if its proof is gone or the job ends early.
// The job writes the line itself, because a member that stops does not wait for its result.
func (w *worker) pruneAndLog(ctx context.Context, plan continuous.Pruning, retention time.Duration) error {
	d := &deletions{Store: w.backup.Store}
	err := continuous.Backup{Store: d}.Prune(ctx, plan)
	if len(d.bases)+d.segments > 0 {
		w.cfg.Log.Info().Str("chain", plan.Chain).Strs("bases", d.bases).Int("segments", d.segments).
			Stringer("retention", retention).Msg("deleted from the backup archive")
	}
	return err
}

// deletions is a store that records the IDs of the bases, and the number of segments, that are deleted through it.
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
