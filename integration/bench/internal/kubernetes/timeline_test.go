//go:build slow

package kubernetes

import (
	"slices"
	"testing"
	"time"

	"troupe/integration/bench/internal/meter"
)

func TestLags_CountFromTheResponseToTheDeliveryThatCoversIt(t *testing.T) {
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	writes := []reached{{5, at(1)}, {7, at(3)}, {6, at(2)}, {9, at(8)}, {10, at(9)}}
	deliveries := []reached{{5, at(2)}, {7, at(6)}, {9, at(7)}}
	want := meter.Latencies{time.Second, 3 * time.Second, 4 * time.Second, 0, 11 * time.Second}
	if got := appendLags(nil, writes, deliveries, at(20)); !slices.Equal(got, want) {
		t.Errorf("lags %v, want %v", got, want)
	}
}
