package recoverycmd

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/internal/backup/objectstore"
	"troupe/cmd/internal/backup/replay/backuptest"
)

// writer is a cluster that has written segments with a pause between them, and then nothing for a while.
type writer struct {
	// flush is what the segments record.
	flush, pause, silence time.Duration
	segments              int
}

func (w writer) backup(t *testing.T) (dir string, head *continuous.Header) {
	dir = t.TempDir()
	store, err := objectstore.Open(dir, "")
	must(t, err)
	h := backuptest.New(t, store, 1)
	h.Run = &continuous.RunHeader{First: 1, FlushMillis: w.flush.Milliseconds()}
	end := time.Now().Add(-w.silence)
	for i := range w.segments {
		h.Now = end.Add(-time.Duration(w.segments-1-i) * w.pause)
		head = h.Segment()
	}
	return dir, head
}

func TestTransfer_ChecksSilenceByTheOwnersInterval(t *testing.T) {
	const second, minute, moved = time.Second, time.Minute, "now belongs to cluster abc"
	for w, want := range map[writer]string{
		{3 * second, 0, minute, 1}:       "may still run.*after 2m0s",
		{3 * second, 0, 3 * minute, 1}:   moved,
		{5 * minute, 0, 3 * minute, 1}:   "may still run.*after 16m0s",
		{5 * minute, 0, 17 * minute, 1}:  moved,
		{0, 3 * second, 3 * minute, 40}:  moved,
		{0, 5 * minute, 3 * minute, 5}:   "may still run.*after 16m0s",
		{0, 5 * minute, 17 * minute, 5}:  moved,
		{0, second, time.Hour, 2}:        "how often it writes, so it is not known.*--force",
		{3 * second, 0, -10 * minute, 1}: "clock.*not known.*--force",
	} {
		dir, _ := w.backup(t)
		status := 1
		if want == moved {
			status = 0
		}
		expect(t, status, want, "transfer", "--to=abc", "--url", dir)
		expect(t, 0, moved, "transfer", "--to=abc", "--url", dir, "--force")
	}
}

func TestTransfer_DoesNotTakeAnUnreadableSegmentForSilence(t *testing.T) {
	dir, head := writer{flush: time.Second, silence: time.Hour, segments: 2}.backup(t)
	must(t, os.Truncate(filepath.Join(dir, head.Name), 10))
	expect(t, 1, "no readable last segment.*not known", "transfer", "--to=abc", "--url", dir)
}

// The operator is usually root, and the members are another user.
func TestTransfer_WritesARecordThatOtherUsersCanRead(t *testing.T) {
	dir, _ := writer{flush: time.Second, silence: time.Hour, segments: 2}.backup(t)
	expect(t, 0, "now belongs", "transfer", "--to=abc", "--url", dir)
	record, err := os.Stat(filepath.Join(dir, continuous.OwnerPrefix+"000000000001"))
	must(t, err)
	if record.Mode().Perm() != 0o644 {
		t.Errorf("the owner record has the mode %v", record.Mode())
	}
}

func TestVerify_FailsOnADamagedOwnerRecordUntilATransfer(t *testing.T) {
	_, url := accident(t, "")
	expect(t, 0, "belongs", "transfer", "--to=abc", "--force", url)
	must(t, os.Truncate(filepath.Join(url[len("--url="):], continuous.OwnerPrefix+"000000000001"), 30))
	expect(t, 1, `"valid": ?false.*owner is unknown.*backup transfer`, "verify", "-w", "json", url)
	expect(t, 0, "owner is unknown", "list", url)
	expect(t, 0, "belongs", "transfer", "--to", backuptest.Cluster, url)
	expect(t, 0, "is valid", "verify", url)
}

// failingRecords fails the next reads of owner records.
type failingRecords struct {
	objectstore.Store
	failures int
}

func (s *failingRecords) Read(ctx context.Context, name string, limit int64) ([]byte, error) {
	if strings.HasPrefix(name, continuous.OwnerPrefix) && s.failures > 0 {
		s.failures--
		return nil, syscall.EIO
	}
	return s.Store.Read(ctx, name, limit)
}

func TestTransfer_ReplacesARecordThatStaysUnreadable(t *testing.T) {
	dir, _ := writer{segments: 1}.backup(t)
	expect(t, 0, "belongs", "transfer", "--to=abc", "--force", "--url", dir)
	sound, err := objectstore.Open(dir, "")
	must(t, err)
	store := &failingRecords{Store: sound}
	a := continuous.Backup{Store: store}
	owner := func(failures int) *continuous.Owner {
		store.failures = failures
		o, err := a.RecordedOwner(t.Context())
		must(t, err)
		return o
	}
	if o := owner(1); o.Damage != nil || o.Newest() != "abc" {
		t.Errorf("after one failed read: %+v", o)
	}
	if o := owner(100); !errors.Is(o.Damage, syscall.EIO) {
		t.Errorf("while reads fail: %+v", o)
	}
	_, err = a.Transfer(t.Context(), "def")
	must(t, err)
	if o := owner(0); o.Newest() != "def" {
		t.Errorf("after the transfer: %+v", o)
	}
}
