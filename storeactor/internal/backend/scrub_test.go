package backend

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"troupe/actors"
	"troupe/actors/actorstest"
	"troupe/proto"
	"troupe/storeactor/internal/boltfile"
	"troupe/storeactor/internal/dbfile"
	"troupe/storeactor/internal/modelfile"
	"troupe/storeactor/internal/schema"
	"troupe/storeactor/internal/storetest"
)

// scrubbedFile counts its scrubs, which end with result.
type scrubbedFile struct {
	dbfile.File
	scrubs int
	result error
}

func (*scrubbedFile) Damage() error        { return nil }
func (*scrubbedFile) OnDamage(func(error)) {}

func (f *scrubbedFile) Scrub(func(time.Duration) error) error {
	f.scrubs++
	return f.result
}

func TestScrub_RunsDailyAndRewritesWhatOnlyTheCacheHolds(t *testing.T) {
	file, registry := &scrubbedFile{File: modelfile.NewModelFile(modelfile.ModelOptions{})}, prometheus.NewRegistry()
	lost := &proto.FindingError{Finding: proto.Finding{Kind: proto.DiskCopyDamaged}, Err: dbfile.ErrOnlyCached}
	var found []proto.Finding
	b := newSteppedBackend(t, Config{File: file, Metrics: registry, Found: func(f proto.Finding) {
		found = append(found, f)
	}})
	b.pass(0)
	for i, step := range []struct {
		wait, age    time.Duration
		result       error
		scrubs       int
		defragmented bool
	}{
		{wait: 23 * time.Hour, age: 23 * time.Hour},
		{wait: time.Hour, scrubs: 1},
		{wait: 24 * time.Hour, age: 24 * time.Hour, result: lost, scrubs: 2, defragmented: true},
		{wait: time.Hour, scrubs: 3},
	} {
		file.result = step.result
		b.pass(step.wait)
		age, jobs := b.stage.Sys.Clock().Now().Sub(lastCheck(t, registry)), b.work()
		if file.scrubs != step.scrubs || age != step.age || (jobs > 0) != step.defragmented {
			t.Errorf("step %d: %d scrubs, the last check is %v old, %d other jobs", i, file.scrubs, age, jobs)
		}
	}
	if len(found) != 1 || found[0] != lost.Finding {
		t.Errorf("reported %+v", found)
	}
}

func lastCheck(t *testing.T, registry *prometheus.Registry) (checked time.Time) {
	families, err := registry.Gather()
	storetest.NoError(t, err)
	for _, f := range families {
		if f.GetName() == "troupe_database_last_check_timestamp_seconds" {
			checked = time.Unix(int64(f.GetMetric()[0].GetGauge().GetValue()), 0)
		}
	}
	return checked
}

// largeScrub is a backend on a bbolt database of 40 MB. Its scrub hangs in each pause until the test resumes it.
type largeScrub struct {
	Client
	t        *testing.T
	clock    *actorstest.ManualClock
	file     *boltfile.File
	registry *prometheus.Registry
	pauses   chan time.Duration
	resume   chan struct{}
}

const lastRecord = "the last record"

func newLargeScrub(t *testing.T) *largeScrub {
	s := &largeScrub{t: t, clock: actorstest.NewManualClock(), registry: prometheus.NewRegistry(),
		pauses: make(chan time.Duration), resume: make(chan struct{})}
	var err error
	s.file, err = boltfile.Open(filepath.Join(t.TempDir(), "db"), boltfile.Options{AddressBytes: 256 << 20, NoSync: true})
	storetest.NoError(t, err)
	records := recordsOf(40_000, 1000)
	records[len(records)-1].Value = []byte(lastRecord)
	storetest.NoError(t, dbfile.Commit(s.file.Begin, records...))
	store := realStore{}
	s.Client, err = Spawn(actors.NewSystem(actors.Config{Name: "test", Clock: s.clock}), Config{File: s.file, Log: store,
		Store: store, Revision: 1, CheckpointWrites: 1, Metrics: s.registry, HaltOnDamage: true, pause: s.pause})
	storetest.NoError(t, err)
	t.Cleanup(func() { storetest.NoError(t, errors.Join(s.Stop(storetest.TestContext(t)), s.file.Close())) })
	return s
}

func (s *largeScrub) pause(ctx context.Context, d time.Duration) error {
	select {
	case s.pauses <- d:
	case <-ctx.Done():
	}
	select {
	case <-s.resume:
	case <-ctx.Done():
	}
	return context.Cause(ctx)
}

// run lets a day pass, and calls during in each pause of the scrub until it has ended. It returns the number of pauses.
func (s *largeScrub) run(ended func() bool, during func()) (pauses int) {
	s.clock.Advance(scrubInterval)
	ctx := storetest.TestContext(s.t)
	for !ended() {
		select {
		case d := <-s.pauses:
			if d > scrubPauseMax {
				s.t.Errorf("a pause of %v", d)
			}
			pauses++
			during()
			s.resume <- struct{}{}
		case <-time.After(time.Millisecond):
		case <-ctx.Done():
			s.t.Fatalf("the scrub has not ended after %d pauses", pauses)
		}
	}
	return pauses
}

// write returns when the database has a further record.
func (s *largeScrub) write(index proto.Index) {
	key := schema.AppendVersionKey(nil, proto.Version{Main: proto.Revision(100_000 + index)})
	s.Write(&Write{Index: index, Term: 1, Batch: []proto.BucketWrite{{Bucket: proto.BucketKey, Key: key, Value: key}}})
	storetest.WaitUntil(s.t, "the write is committed", func() bool {
		view, err := s.file.View()
		storetest.NoError(s.t, err)
		defer view.Release()
		_, found, err := view.Append(nil, proto.BucketKey, key)
		storetest.NoError(s.t, err)
		return found
	})
}

func TestScrub_ChecksALargeDatabaseInStepsWhileWritesGoOn(t *testing.T) {
	s := newLargeScrub(t)
	started := lastCheck(t, s.registry)
	var index proto.Index
	pauses := s.run(func() bool { return lastCheck(t, s.registry).After(started) }, func() {
		index++
		s.write(index)
	})
	if pauses < 10 || s.file.Damage() != nil {
		t.Errorf("%d pauses; damage: %v", pauses, s.file.Damage())
	}
}

func TestScrub_FindsDamageAtTheEndOfALargeDatabase(t *testing.T) {
	s := newLargeScrub(t)
	started := lastCheck(t, s.registry)
	content, err := os.ReadFile(s.file.Path())
	storetest.NoError(t, err)
	file, err := os.OpenFile(s.file.Path(), os.O_WRONLY, 0)
	storetest.NoError(t, err)
	_, err = file.WriteAt([]byte("T"), int64(bytes.Index(content, []byte(lastRecord))))
	storetest.NoError(t, errors.Join(err, file.Close()))

	pauses := s.run(func() bool { return s.file.Damage() != nil }, func() {})
	if pauses < 10 || !errors.Is(s.file.Damage(), dbfile.ErrDamaged) || lastCheck(t, s.registry).After(started) {
		t.Errorf("%d pauses; damage: %v; last check at %v", pauses, s.file.Damage(), lastCheck(t, s.registry))
	}
}

func TestScrub_DoesNotHoldUpAStop(t *testing.T) {
	s := newLargeScrub(t)
	s.clock.Advance(scrubInterval)
	storetest.Receive(t, s.pauses)
	storetest.NoError(t, s.Stop(storetest.TestContext(t)))
}
