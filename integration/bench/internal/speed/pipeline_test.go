//go:build slow

package speed

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"troupe/integration/bench/internal/pipeline"
	"troupe/integration/bench/internal/report"
	"troupe/integration/bench/internal/runner"
	"troupe/integration/harness"
)

// TestMain lets the test binary stand in for the program as the floor.
func TestMain(m *testing.M) {
	if slices.Contains(os.Args, FloorFlag) {
		panic(ServeFloor("", "", ""))
	}
	m.Run()
}

// The syncs are slowed down, so that batches are full and the counts hardly depend on the machine.
func TestPipeline_AWriteStaysWithinItsAllocationsAndSharesItsSync(t *testing.T) {
	harness.RequireSlowDisk(t)
	const calls = 20_000
	floor, err := pipelineTrial(t.Context(), runner.Options{Scale: 1.0 * calls / pipelineCalls},
		floorName, pipeline.Guarded)
	if err != nil {
		t.Fatal(err)
	}
	slow := harness.Options{Dir: filepath.Join(t.TempDir(), "m"), SlowDisk: true}
	target, err := startPipelineCluster(t.Context(), slow, 1)
	if err != nil {
		t.Fatal(err)
	}
	defer target.stop()
	target.members[0].SetSyncDelay(100 * time.Millisecond)
	got, err := target.measure(t.Context(), pipeline.Guarded, calls, "")
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("floor: %v\ntroupe: %v", floor, got)
	// A member's timers allocate whether or not it has calls. On a busy machine the calls take longer, so more of that
	// memory is counted for each call.
	const idleKBPerSecond = 400
	kB := got["kB"] - idleKBPerSecond/got["rate"]
	if got["allocations"] > floor["allocations"]+32 || kB > floor["kB"]+6.9 || got["batch"] < 100 {
		t.Error("want at most 32 allocations and 6.9 kB more than the floor, and 100 calls per sync")
	}
}

func TestPipelineTable_MarksWhatTroupeLoses(t *testing.T) {
	table := pipelineTable(map[string][]report.Values{
		"putfloor":  {{"rate": 900, "cpu": 10}},
		"puttroupe": {{"rate": 500, "cpu": 60}},
		"putetcd":   {{"rate": 300, "cpu": 50}},
	}, []string{"put"}, []string{floorName, "troupe", "etcd"})
	if want := "| put | 900 / 500 / 300 | - / - / - | 10.0 / **60.0** / 50.0 |"; !strings.Contains(table, want) {
		t.Errorf("no %q in\n%s", want, table)
	}
}
