package backupactor

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/internal/backup/objectstore"
	"troupe/cmd/internal/backup/objectstore/storetest"
)

// limitedDeletions refuses to delete more than a number of objects.
type limitedDeletions struct {
	objectstore.Store
	left int
}

func (s *limitedDeletions) Delete(ctx context.Context, name string) error {
	if s.left == 0 {
		return os.ErrPermission
	}
	s.left--
	return s.Store.Delete(ctx, name)
}

func TestPruning_LogsOnlyWhatWasDeleted(t *testing.T) {
	const objects = 4 // a base, its part, and two segments
	for allowed := range objects + 1 {
		chain := &manualChain{t: t, backup: continuous.Backup{Store: &storetest.Memory{}}}
		chain.addSegment(10, time.Second)
		chain.addBase()
		chain.addSegment(20, 2*time.Second)
		chain.addSegment(30, 3*time.Second)
		chain.addBase()
		var log strings.Builder
		w := newWorker(&Config{Store: &limitedDeletions{chain.backup.Store, allowed}, Log: zerolog.New(&log)},
			clock{read: time.Now, start: time.Now()})
		plan := chain.tail().PlanPruning(2)
		err := w.prune(t.Context(), plan, prune{known: map[string]content{plan.Successor.Checksum: {read: true}}})
		want := fmt.Sprintf(`"bases":%q,"segments":%d`, plan.Bases, max(0, allowed-2))
		if (err == nil) != (allowed == objects) || allowed == 0 && log.Len() > 0 ||
			allowed > 0 && !strings.Contains(log.String(), want) {
			t.Errorf("with %d deletions: error %v, log %s", allowed, err, &log)
		}
	}
}
