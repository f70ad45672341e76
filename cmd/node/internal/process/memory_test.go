package process

import (
	"bytes"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"github.com/rs/zerolog"
)

func TestGCTuner_GivesSlackOnlyToASmallHeapUnderLoad(t *testing.T) {
	const mib = 1 << 20
	now, allocated := time.Unix(1, 0), int64(0)
	g := gcTuner{at: now}
	for _, c := range []struct {
		name            string
		after           time.Duration
		allocated, live int64
		want            int
	}{
		{"light load", 10 * time.Second, 16 * mib, 16 * mib, gcPercentMin},
		{"a collection every second", time.Second, 16 * mib, 16 * mib, 75},
		{"moderate load", gcInterval / 2, 16 * mib, 16 * mib, 200},
		{"heavy load", 100 * time.Millisecond, 32 * mib, 16 * mib, 275},
		{"no time between collections", 0, 32 * mib, 16 * mib, 275},
		{"the start", time.Millisecond, 2 * mib, 2 * mib, 600},
		{"tiny heap", 100 * time.Millisecond, 32 * mib, mib, gcPercentMax},
		{"large heap", time.Second, 1024 * mib, 1024 * mib, gcPercentLarge},
		{"medium heap", 10 * time.Second, 48 * mib, 48 * mib, 75},
		{"a few large values a second", 2 * time.Second, 32 * mib, 16 * mib, 75},
		{"idle again", 2 * time.Minute, mib, 16 * mib, gcPercentMin},
	} {
		now, allocated = now.Add(c.after), allocated+c.allocated
		if got := g.collected(now, allocated, c.live); got != c.want {
			t.Errorf("%s: %d %%, want %d", c.name, got, c.want)
		}
	}
}

// inContainer gives the test a cgroup with that text in memory.max, and returns a function that changes its files.
func inContainer(t *testing.T, limit string) (write func(name, text string)) {
	dir := t.TempDir()
	t.Setenv(testCgroupVariable, dir)
	write = func(name, text string) {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("memory.max", limit)
	write("memory.stat", "")
	return write
}

var oneGigabyte = strconv.Itoa(1e9)

func TestTuneMemory_FollowsTheContainerLimit(t *testing.T) {
	keepSettings(t)
	t.Setenv("GOMEMLIMIT", "")
	t.Setenv("GOGC", "100")
	machine, err := memlimit.FromSystem()
	if err != nil {
		t.Fatal(err)
	}
	ofMachine := int64(float64(machine) * memoryLimitShare)
	for _, c := range []struct {
		container string
		want      int64
		logged    string
	}{
		{oneGigabyte, 9e8, `"container-limit":1000000000`},
		{"max", ofMachine, `"memory-limit-from":"machine"`},
		{"much", ofMachine, `"container-limit-unknown":"memory.max: `},
	} {
		debug.SetMemoryLimit(math.MaxInt64)
		var out bytes.Buffer
		log := zerolog.New(&out)
		inContainer(t, c.container)
		TuneMemory(t.Context(), &log)
		if got := debug.SetMemoryLimit(-1); got != c.want || !strings.Contains(out.String(), c.logged) {
			t.Errorf("limit %d, log %s; want %d and %s", got, &out, c.want, c.logged)
		}
	}
}

// keepSettings puts the process's settings back after a test.
func keepSettings(t *testing.T) {
	limit, percent := debug.SetMemoryLimit(-1), debug.SetGCPercent(100)
	debug.SetGCPercent(percent)
	t.Cleanup(func() {
		debug.SetMemoryLimit(limit)
		debug.SetGCPercent(percent)
	})
}

func TestTuneMemory_TheOperatorsSettingsWinAndAreSaidOnce(t *testing.T) {
	keepSettings(t)
	t.Setenv("GOMEMLIMIT", "512MiB")
	t.Setenv("GOGC", "70")
	debug.SetMemoryLimit(512 << 20) // as the runtime has done at the start
	debug.SetGCPercent(70)
	var out bytes.Buffer
	log := zerolog.New(&out)
	inContainer(t, oneGigabyte)
	TuneMemory(t.Context(), &log)
	if limit := debug.SetMemoryLimit(-1); limit != 512<<20 {
		t.Errorf("the limit is %d", limit)
	}
	if percent := debug.SetGCPercent(70); percent != 70 {
		t.Errorf("the percentage is %d", percent)
	}
	if lines := strings.Count(out.String(), "\n"); lines != 1 {
		t.Errorf("%d lines: %s", lines, &out)
	}
	for _, want := range []string{`"memory-limit-from":"GOMEMLIMIT"`, `"memory-limit":536870912`, `"gc-percent":"70"`} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("%s is missing: %s", want, &out)
		}
	}
}

// ballast is a live heap for the test below.
var ballast []byte

func TestTuneMemory_ThePercentageFallsAsTheHeapGrows(t *testing.T) {
	keepSettings(t)
	t.Setenv("GOMEMLIMIT", "off")
	t.Setenv("GOGC", "")
	debug.SetMemoryLimit(math.MaxInt64)
	log := zerolog.Nop()
	TuneMemory(t.Context(), &log)
	debug.SetGCPercent(gcPercentMax)
	ballast = make([]byte, 2*heapSlackBytes)
	defer func() { ballast = nil }()
	for end := time.Now().Add(30 * time.Second); ; {
		runtime.GC() // the cleanup runs some time after it
		percent := debug.SetGCPercent(gcPercentMax)
		debug.SetGCPercent(percent)
		if percent == gcPercentLarge {
			return
		}
		if time.Now().After(end) {
			t.Fatalf("the percentage is %d with a live heap of %d", percent, len(ballast))
		}
	}
}
