package process

import (
	"bytes"
	"runtime"
	"runtime/debug"
	"strings"
	"testing"
	"time"

	"github.com/rs/zerolog"
)

// lendToRings returns borrowers of which only the watch rings tell their bound.
func lendToRings(bound func(int64)) Borrowers {
	none := func(int64) int64 { return 0 }
	return Borrowers{Tokens: none, ValueCache: none, Queues: func(MemoryBudget) {}, WatchRings: func(bytes int64) int64 {
		bound(bytes)
		return 0
	}}
}

// followedPool returns a pool in a container of 1,000 MiB, which only the test makes look.
func followedPool(t *testing.T, shared bool, log *zerolog.Logger, rings *int64) (*MemoryPool, func(name, text string)) {
	keepSettings(t)
	debug.SetMemoryLimit(noLimit)
	write := inContainer(t, mib(1000))
	group := ownCgroup()
	group.ownBytes = func() (int64, error) { return 0, nil }
	memory, err := newMemory(log, group, shared)
	if err != nil {
		t.Fatal(err)
	}
	pool := newMemoryPool(memory.Limit, lendToRings(func(bytes int64) { *rings = bytes }), newMeter().read, runtime.GC)
	pool.memory = memory
	return pool, write
}

func TestMemoryPool_FollowsTheContainerWithoutClients(t *testing.T) {
	var out bytes.Buffer
	var rings int64
	log := zerolog.New(&out)
	pool, write := followedPool(t, false, &log, &rings)
	runtime.GC()
	for _, c := range []struct {
		file, text string
		want       int64
		lines      int
	}{
		{"memory.max", mib(1000), 900, 0},
		{"memory.max", mib(200), 180, 1},
		{"memory.max", mib(800), 720, 2},
		{"memory.stat", "sock " + mib(10), 711, 2},
		{"memory.stat", "sock " + mib(500), 270, 3},
	} {
		write(c.file, c.text)
		pool.Follow()
		want := c.want * mebibyte
		if got := debug.SetMemoryLimit(-1); got != want || rings > want || rings < want/3 {
			t.Errorf("%+v: Go's limit is %d, and the rings may hold %d", c, got, rings)
		}
		if got := pool.Capacity(0, 0); got > want || got < want/2 {
			t.Errorf("%+v: the capacity is %d", c, got)
		}
		if strings.Count(out.String(), "the memory limit has changed") != c.lines {
			t.Errorf("%+v: the log has %s", c, &out)
		}
	}
}

func TestMemoryPool_AChargeNoticesANewLimit(t *testing.T) {
	pool, write := followedPool(t, false, new(zerolog.Nop()), new(int64))
	write("memory.max", mib(200))
	pool.memory.checked = time.Now().Add(-recheckPause)
	if got := pool.Capacity(0, 0); got > 180*mebibyte || pool.CapacityMax() != 180*mebibyte {
		t.Errorf("the capacity is %d, and at most %d", got, pool.CapacityMax())
	}
}

func TestMemoryPool_GivesGarbageBackWhenTheLimitFalls(t *testing.T) {
	pool, write := followedPool(t, false, new(zerolog.Nop()), new(int64))
	debug.SetGCPercent(-1)
	ballast = make([]byte, 200*mebibyte)
	ballast = nil
	write("memory.max", mib(100))
	pool.Follow()
	if heap := newMeter().read(); heap.inUse()+heap.free > 90*mebibyte {
		t.Errorf("%+v", heap)
	}
}

func TestMemoryPool_LeavesGosLimitToAHost(t *testing.T) {
	pool, write := followedPool(t, true, new(zerolog.Nop()), new(int64))
	write("memory.max", mib(400))
	pool.Follow()
	if got := debug.SetMemoryLimit(-1); got != noLimit || pool.CapacityMax() != 180*mebibyte {
		t.Errorf("Go's limit is %d, and the capacity at most %d", got, pool.CapacityMax())
	}
	debug.SetMemoryLimit(300 * mebibyte)
	pool.Follow()
	if got := pool.limit(); got.steering != 300*mebibyte || got.enforced != 360*mebibyte {
		t.Errorf("after the host has set a limit: %+v", got)
	}
}
