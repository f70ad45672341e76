package replay_test

import (
	"errors"
	"path/filepath"
	"slices"
	"testing"

	"filippo.io/age"

	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/internal/backup/objectstore/storetest"
	"troupe/cmd/internal/backup/replay"
	"troupe/cmd/internal/backup/replay/backuptest"
	"troupe/proto"
)

func puts(h *backuptest.History, n int) {
	for range n {
		h.Apply(backuptest.Put("k", "v", 0))
	}
}

func changedRevisions(t *testing.T, a continuous.Backup) (revisions []proto.Revision, err error) {
	chains, err := a.Chains(t.Context())
	must(t, err)
	err = replay.Replayer{Backup: a}.Changes(t.Context(), chains, replay.Target{}, replay.Target{},
		filepath.Join(t.TempDir(), "db"), func(c replay.Change) error {
			revisions = append(revisions, c.Revision)
			return nil
		})
	return revisions, err
}

func TestChoose_AnotherSeriesDoesNotFillAGap(t *testing.T) {
	t.Parallel()
	store := &storetest.Memory{}
	a, ours, theirs := continuous.Backup{Store: store}, backuptest.New(t, store, 1), backuptest.New(t, store, 3)
	ours.Base()
	puts(ours, 2)
	inGap := ours.Now
	puts(ours, 2)
	ours.Gap()
	ours.Base() // revision 5
	theirs.Base()
	puts(theirs, 6)
	theirs.Segment() // revisions 1 to 7

	for _, target := range []replay.Target{{Revision: 3}, {Time: inGap}} {
		_, err := restore(t, a, target)
		wantError(t, err, "2 different histories")
	}
	r, err := restore(t, a, replay.Target{Revision: 6})
	must(t, err)
	wantError(t, errors.Join(r.warnings...), "taken from chain c1-0003", "another history", "c1-0002")
}

func TestOverlappingChainsOfOneSeries(t *testing.T) {
	t.Parallel()
	store := &storetest.Memory{}
	a, long, short := continuous.Backup{Store: store}, backuptest.New(t, store, 1), backuptest.New(t, store, 2)
	short.Edit = func(h *continuous.Header) { h.Series = "series1" }
	long.Base()
	puts(long, 5)
	segment := long.Segment() // revisions 1 to 6
	puts(short, 2)
	short.Base()
	puts(short, 2)
	other := short.Segment() // revisions 3 to 5

	if got, err := changedRevisions(t, a); err != nil || !slices.Equal(got, []proto.Revision{2, 3, 4, 5, 6}) {
		t.Errorf("got the changes %v, %v", got, err)
	}
	r, err := restore(t, a, replay.Target{})
	if must(t, err); r.RestorePoint.Revision != 6 || len(r.warnings) > 0 {
		t.Errorf("the latest moment: %+v", r)
	}
	damage(t, store, segment.Name, append(read(t, store, segment.Name), 0))
	r, err = restore(t, a, replay.Target{Revision: 4})
	if must(t, err); r.Chain != "c1-0002" || r.RestorePoint.Revision != 4 {
		t.Errorf("with the longer chain damaged: %+v", r)
	}
	wantError(t, errors.Join(r.warnings...), segment.Name, "used chain c1-0002 instead")
	r, err = restore(t, a, replay.Target{Revision: 5})
	must(t, err)
	wantError(t, errors.Join(r.warnings...), "ends at revision 5", "leases and users may be missing")
	_, err = restore(t, a, replay.Target{})
	wantError(t, err, segment.Name, "--chain c1-0002 --to-revision 5")
	damage(t, store, other.Name, append(read(t, store, other.Name), 0))
	_, err = restore(t, a, replay.Target{Revision: 4})
	wantError(t, err, segment.Name, other.Name)
}

func TestRestore_KeyThatOnlyASegmentNeeds(t *testing.T) {
	t.Parallel()
	key, err := age.GenerateX25519Identity()
	must(t, err)
	store := &storetest.Memory{}
	a, h := continuous.Backup{Store: store}, backuptest.New(t, store, 1)
	h.Base()
	h.EncryptTo(key.Recipient())
	puts(h, 1)
	segment := h.Segment()
	_, err = restore(t, a, replay.Target{})
	wantError(t, err, segment.Name, "--identity-file", "--to-revision 1")
	_, err = changedRevisions(t, a)
	wantError(t, err, segment.Name, "--identity-file")
}

// Two members take bases at once, and the one with the later state has seen fewer segments.
func TestRestore_OlderBaseThatBeginsAfterTheFaultySegment(t *testing.T) {
	t.Parallel()
	store := &storetest.Memory{}
	a, h := continuous.Backup{Store: store}, backuptest.New(t, store, 1)
	h.Base()
	puts(h, 1)
	faulty := h.Segment()
	older := h.Base()
	puts(h, 1)
	h.Edit = func(header *continuous.Header) {
		if b := header.Base; b != nil {
			b.Segment, b.SegmentChecksum = faulty.Segment.Number-1, faulty.Previous
		}
	}
	h.Base()
	puts(h, 1)
	h.Segment()
	damage(t, store, faulty.Name, append(read(t, store, faulty.Name), 0))

	r, err := restore(t, a, replay.Target{})
	if must(t, err); r.Base != older.Name || r.RestorePoint.Revision != 4 {
		t.Errorf("got %+v, want revision 4 from %s", r, older.Name)
	}
	wantError(t, errors.Join(r.warnings...), faulty.Name, "used the base "+older.Name)
}
