package backuprules

import (
	"context"
	"sync"
	"time"

	"troupe/actors"
	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/internal/backup/objectstore"
)

// progressPause is the time between two log lines about the progress of a long read or restore.
const progressPause = 10 * time.Second

// continuousBackup returns a handle on the continuous backup, for use in one operation. If that operation takes long,
// the handle logs how many objects have been read.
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

// phase is replay.Replayer.Phase. It returns a function that logs the progress of one phase of a restore, at most once
// per progressPause.
func (b *Backup) phase(label string) func(done, total int64) {
	logged := time.Now()
	return func(done, total int64) {
		if time.Since(logged) >= progressPause {
			logged = time.Now()
			b.Log.Info().Str("step", label).Int64("bytes", done).Int64("total-bytes", total).Msg("still restoring the backup")
		}
	}
}
