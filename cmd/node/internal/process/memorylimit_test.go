package process

import (
	"math"
	"runtime"
	"runtime/debug"
	"testing"
	"testing/fstest"
)

func TestFindMemoryLimit_TakesTheLeast(t *testing.T) {
	keepSettings(t)
	for _, c := range []struct {
		runtime   int64
		container uint64
		want      string
	}{
		{math.MaxInt64, 512 << 20, "cgroup"},
		{4 << 30, 512 << 20, "cgroup"},
		{400 << 20, 512 << 20, "GOMEMLIMIT"},
		{1 << 60, math.MaxUint64, "machine"},
	} {
		debug.SetMemoryLimit(c.runtime)
		got := FindMemoryLimit(func() (uint64, error) { return c.container, nil })
		if got.source != c.want || got.Bytes > c.runtime || uint64(got.Bytes) > c.container {
			t.Errorf("%+v: got %+v", c, got)
		}
	}
}

func TestMemoryHigh_IsTheLeastOnTheWayToTheOwnCgroup(t *testing.T) {
	root := fstest.MapFS{
		"sys/fs/cgroup/memory.high":       {Data: []byte("900\n")},
		"sys/fs/cgroup/a/memory.high":     {Data: []byte("500\n")},
		"sys/fs/cgroup/a/b/memory.high":   {Data: []byte("max\n")},
		"sys/fs/cgroup/a/b/c/memory.high": {Data: []byte("100\n")},
	}
	for own, want := range map[string]uint64{
		"0::/": 900, "0::/a/b": 500, "1:cpu:/\n0::/a/b/c": 100, "4:memory:/a": math.MaxUint64,
	} {
		root["proc/self/cgroup"] = &fstest.MapFile{Data: []byte(own + "\n")}
		if got := memoryHigh(root); got != want {
			t.Errorf("%q: %d, want %d", own, got, want)
		}
	}
}

func TestLeftForCache_LacksTheHeapAndIgnoresGosLimit(t *testing.T) {
	const container, held = 1 << 40, 16 << 20
	limit := MemoryLimit{Bytes: 1 << 20, enforced: math.MaxInt64}
	limit.lower(fromContainer, container)
	heap := make([]byte, held)
	if left := float64(limit.LeftForCache()); left > container*cacheShare-held || left < container*memoryLimitShare {
		t.Errorf("%.0f of %d bytes are left", left, int64(container))
	}
	runtime.KeepAlive(heap)
}
