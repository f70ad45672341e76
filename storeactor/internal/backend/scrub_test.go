package backend

import (
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"troupe/proto"
	"troupe/storeactor/internal/dbfile"
	"troupe/storeactor/internal/modelfile"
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
		families, err := registry.Gather()
		storetest.NoError(t, err)
		var checked time.Time
		for _, f := range families {
			if f.GetName() == "troupe_database_last_check_timestamp_seconds" {
				checked = time.Unix(int64(f.GetMetric()[0].GetGauge().GetValue()), 0)
			}
		}
		age, jobs := b.stage.Sys.Clock().Now().Sub(checked), b.work()
		if file.scrubs != step.scrubs || age != step.age || (jobs > 0) != step.defragmented {
			t.Errorf("step %d: %d scrubs, the last check is %v old, %d other jobs", i, file.scrubs, age, jobs)
		}
	}
	if len(found) != 1 || found[0] != lost.Finding {
		t.Errorf("reported %+v", found)
	}
}
