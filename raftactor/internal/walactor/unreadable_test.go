package walactor

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/rs/zerolog"

	"troupe/actors"
	"troupe/actors/actorstest"
	"troupe/proto"
	"troupe/raftactor/disktest"
	"troupe/raftactor/internal/faildisk"
	"troupe/raftactor/internal/wal"
)

func TestTail_CallsOnlyAPartThatStaysUnreadableDamaged(t *testing.T) {
	for _, lasting := range []bool{false, true} {
		// A read for the Tail lists the directory, opens the segment, asks for its size, and then reads it.
		const firstRead = 4
		calls := 0
		d := faildisk.Disk{Disk: disktest.New(1), Fails: func() bool {
			calls++
			return calls >= firstRead && (lasting || calls < firstRead+rereads-1)
		}}
		log, err := wal.Create(d, crashWALDir, readMeta)
		metrics, metricsErr := NewLogMetrics(prometheus.NewRegistry())
		if err := errors.Join(err, metricsErr); err != nil {
			t.Fatal(err)
		}
		var found []proto.Finding
		stepper := actorstest.NewStepper(1)
		client, err := Spawn(actors.NewSystem(actors.Config{Name: "wal", Dispatcher: stepper, Log: zerolog.Nop()}), Config{
			Log: log, Disk: d, Owner: &completions{}, Logger: zerolog.Nop(), Meter: &Meter{Metrics: metrics, Now: time.Now},
			Found: func(f proto.Finding) { found = append(found, f) },
		})
		if err := errors.Join(err, client.Tell(entryAppend(1)), client.Tell(entryAppend(2))); err != nil {
			t.Fatal(err)
		}
		stepper.Run(100)
		tail := NewTail(log, func(context.Context, proto.Index) error { return nil }, client.Tell)
		calls = 0
		if _, err := tail.Read(t.Context(), 1, 2); !proto.IsIOFailure(err) || errors.Is(err, wal.ErrNotRetained) {
			t.Fatalf("the first failed read: %v", err)
		}
		stepper.Run(100)
		calls = 0
		_, err = tail.Read(t.Context(), 1, 2)
		if lasting != (len(found) == 1) || lasting != errors.Is(err, wal.ErrNotRetained) {
			t.Errorf("lasting: %v, findings: %+v, next failed read: %v", lasting, found, err)
		}
	}
}
