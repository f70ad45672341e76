package storeactor

import (
	"math"
	"path/filepath"
	"strconv"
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

// One turn writes eight times what the cache holds. No sweep runs, and nothing reaches the file.
func TestCache_WritesStayWithinItsBoundAndReadable(t *testing.T) {
	const bound, valueBytes = 64 << 10, 1 << 10
	s := newStage(t)
	r := newRig(t)
	r.m.cache.max = bound
	for i := range 8 * bound / valueBytes {
		r.m.execute(s.batch(new(int), putOf(strconv.Itoa(i), valueBytes)))
		if held := r.m.cache.bytes.Load(); held > bound {
			t.Fatalf("the cache holds %d bytes", held)
		}
	}
	r.m.tree.Scan(func(e *keyEntry) bool {
		if got := len(mustParse(r.m.mustHead(e), e.live.last()).value); got != valueBytes {
			t.Errorf("%s has %d bytes", e.key, got)
		}
		return true
	})
	r.m.cache.sweep(r.m.tree, 2*r.m.tree.Len())
	r.m.execute(s.batch(new(int), putOf("new", valueBytes)))
	if r.m.cache.load(r.m.entry([]byte("new")).head) == nil {
		t.Error("the sweep has left no space for a write")
	}
}

func TestStore_ASmallCreditPassesOneLargerWriteAtATime(t *testing.T) {
	s := newStage(t, func(cfg *Config) { cfg.UnwrittenBytes = 1 << 10 })
	answered := 0
	for range 2 {
		s.apply(s.batch(&answered, putOf("a", 4<<10)))
		s.run()
	}
	if answered != 1 {
		t.Fatalf("%d were answered before a commit", answered)
	}
	s.checkpoint(1, 2)
	if s.run(); answered != 2 {
		t.Fatalf("%d were answered after it", answered)
	}
}
