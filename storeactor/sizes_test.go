package storeactor

import (
	"math"
	"path/filepath"
	"testing"

	"troupe/storeactor/internal/storetest"
)

// Apply's credit lets one entry of any size follow a small one.
func TestStore_TakesTheLargestEntryBehindAnother(t *testing.T) {
	s := newStage(t)
	answered := 0
	for _, bytes := range []int{100, 512 << 20} {
		b := s.batch(&answered, storetest.PutOf("a", 1))
		b.Bytes = bytes
		s.apply(b)
	}
	if s.run(); answered != 2 {
		t.Errorf("%d were answered", answered)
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

func TestStore_ASmallCreditPassesOneLargerWriteAtATime(t *testing.T) {
	s := newStage(t, func(cfg *Config) { cfg.UnwrittenBytes = 1 << 10 })
	answered := 0
	for range 2 {
		s.apply(s.batch(&answered, storetest.PutOf("a", 4<<10)))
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
