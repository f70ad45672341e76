package backuprules

import (
	"context"
	"sync"
	"time"

	"troupe/actors"
	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/internal/backup/objectstore"
)

// progressPause separates the log lines of a long step.
const progressPause = 10 * time.Second

// continuousBackup returns the archive for one step, and logs the progress of a long one.
func (b *Backup) continuousBackup() continuous.Backup {
	var mu sync.Mutex
	objects := 0
	logged := time.Now()
	return continuous.Backup{Store: objectstore.Observed{Store: b.Store, Progress: func(ctx context.Context) {
		actors.Progress(ctx)
		mu.Lock()
		defer mu.Unlock()
		objects++
		if time.Since(logged) >= progressPause {
			logged = time.Now()
			b.Log.Info().Int("objects", objects).Msg("still reading the backup")
		}
	}}}
}

// phase is replay.Replayer.Phase.
func (b *Backup) phase(label string) func(done, total int64) {
	logged := time.Now()
	return func(done, total int64) {
		if time.Since(logged) >= progressPause {
			logged = time.Now()
			b.Log.Info().Str("step", label).Int64("bytes", done).Int64("total-bytes", total).Msg("still restoring the backup")
		}
	}
}
