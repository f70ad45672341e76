//go:build slow

package harness

import (
	"testing"
	"time"
)

func TestSlowDisk_HoldsAWriteUntilTheDelayIsOver(t *testing.T) {
	RequireSlowDisk(t)
	s := Start(t, Options{SlowDisk: true})
	client, ctx := s.Client(t), Context(t, readyTimeout)
	const delay = 300 * time.Millisecond
	s.SetSyncDelay(delay)
	began := time.Now()
	if _, err := client.Put(ctx, "k", "slow"); err != nil || time.Since(began) < delay {
		t.Fatalf("a put took %v: %v", time.Since(began), err)
	}
	s.SetSyncDelay(time.Hour)
	if _, err := client.Put(Context(t, 2*delay), "k", "held"); err == nil {
		t.Fatal("a put was acknowledged without a sync")
	}
	s.SetSyncDelay(0)
	Serves(t, s)
	s.Terminate(t)
}
