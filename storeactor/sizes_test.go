package storeactor

import (
	"math"
	"path/filepath"
	"testing"

	"troupe/actors/actorstest"
	"troupe/proto"
)

// Apply's credit lets one entry of any size follow a small one.
func TestStore_TakesTheLargestEntryBehindAnother(t *testing.T) {
	s := newStage(t)
	answered := 0
	for _, bytes := range []int{100, 512 << 20} {
		b := s.batch(&answered, putOf("a", 1))
		b.Bytes = bytes
		s.apply(b)
	}
	if s.run(); answered != 2 {
		t.Errorf("%d were answered", answered)
	}
}

// The deletion of ten million keys is one write, and others wait before and behind it.
func TestBackend_TakesAWriteFarAboveTheCredit(t *testing.T) {
	entered, resume := make(chan struct{}, 8), make(chan struct{})
	file := NewModelFile(ModelOptions{AtStep: func(s ModelStep) error {
		if s == ModelBeforeWrite {
			entered <- struct{}{}
			<-resume
		}
		return nil
	}})
	log, handle := startStill(t, actorstest.NewManualClock(), file, func(reason any) { t.Error(reason) })
	handle.write(&backendWrite{index: 1, term: 1, batch: []proto.BucketWrite{record(proto.BucketMeta, "a", "b")}})
	receive(t, log.questions)(nil)
	receive(t, entered)
	handle.write(testWrite(2, 0, 1))
	handle.write(testWrite(3, 0, 10_000_000*backendWriteOverhead))
	handle.write(testWrite(4, 0, 1))
	close(resume)
	stopped := make(chan error, 1)
	go func() { stopped <- handle.stop(testContext(t)) }()
	for {
		select {
		case confirm := <-log.questions:
			confirm(nil)
		case err := <-stopped:
			if err != nil {
				t.Fatal(err)
			}
			return
		}
	}
}

func TestOpenBoltFile_TakesAQuotaAboveTheAddressSpace(t *testing.T) {
	for _, quota := range []int64{1 << 60, math.MaxInt64} {
		file, err := OpenBoltFile(filepath.Join(t.TempDir(), "db"), BoltOptions{QuotaBytes: quota, NoSync: true})
		if err != nil {
			t.Fatalf("quota %d: %v", quota, err)
		}
		if err := file.Close(); err != nil {
			t.Fatal(err)
		}
	}
}
