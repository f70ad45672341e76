//go:build long

package resize

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"syscall"
	"testing"
	"time"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
	"troupe/integration/harness/cgroup"
)

var (
	changes = flag.Int("resize.changes", 6, "how often a limit is halved or doubled")
	seed    = flag.Uint64("resize.seed", 1, "seed of the members' order, the pauses and the workload")
)

const (
	largeBytes = 320 << 20
	smallBytes = largeBytes / 2
	// marginBytes is how far a step of lowering stays above what the member holds.
	marginBytes = 12 << 20
	stepPause   = 50 * time.Millisecond
	// A limit stays for pauseMin to twice that.
	pauseMin = time.Second
	patience = 2 * time.Minute
)

func TestMain(m *testing.M) { harness.Main(m) }

type run struct {
	*clustertest.Cluster
	t      *testing.T
	group  string
	load   *clustertest.Workload
	random *rand.Rand
}

func TestResize(t *testing.T) {
	r := start(t)
	for range (*changes + 1) / 2 {
		r.halveAndDouble(r.Members[r.random.IntN(len(r.Members))])
	}
	r.load.Check(t)
	r.Converge(t)
}

func start(t *testing.T) *run {
	c, group := startInContainers(t, largeBytes, clustertest.Options{SoundFiles: true})
	fillList(t, c.Leader(t))
	return &run{Cluster: c, t: t, group: group, load: c.StartWorkload(t, *seed), random: rand.New(rand.NewPCG(*seed, 1))}
}

func startInContainers(t *testing.T, bytes int, o clustertest.Options) (*clustertest.Cluster, string) {
	group, err := cgroup.New("memory")
	if errors.Is(err, cgroup.ErrUnavailable) {
		t.Skip(err)
	}
	must(t, err)
	t.Cleanup(func() { must(t, cgroup.Remove(group)) })
	c := clustertest.New(t, o)
	for _, m := range c.Members {
		prefix, err := cgroup.Limit(group, m.Name, "memory.limit_in_bytes", "memory.max", bytes)
		must(t, err)
		m.SetPrefix(prefix...)
	}
	c.Start(t)
	return c, group
}

// halveAndDouble makes two changes under a flood, and checks that the member uses what it has got back.
func (r *run) halveAndDouble(m *clustertest.Member) {
	flood := startFlood(r.t, m)
	defer flood.stop()
	r.pause()
	began, held := time.Now(), r.held(m)
	r.lower(m)
	r.t.Logf("%.3f s: halved %s from %d MiB in use, which took %.1f s", r.load.History.Elapsed().Seconds(), m.Name,
		held>>20, time.Since(began).Seconds())
	r.pause()
	r.load.Progress(r.t, 5)

	must(r.t, cgroup.Resize(r.group, m.Name, largeBytes))
	harness.Eventually(r.t, patience, m.Name+" holds more responses than the lower limit would allow", func() error {
		r.Live(r.t) // fails if a member was killed
		if bytes := m.Metric(r.t, "troupe_gateway_answer_bytes_in_flight"); bytes < smallBytes {
			return fmt.Errorf("it holds %.0f bytes", bytes)
		}
		return nil
	})
	r.load.Compact(r.t)
}

func (r *run) lower(m *clustertest.Member) {
	limit := int64(largeBytes)
	for end := time.Now().Add(patience); limit > smallBytes; time.Sleep(stepPause) {
		if time.Now().After(end) {
			r.t.Fatalf("%s does not give way: it holds %d MiB under a limit of %d", m, r.held(m)>>20, limit>>20)
		}
		next := max(r.held(m)+marginBytes, smallBytes)
		if next >= limit {
			continue
		}
		err := cgroup.Resize(r.group, m.Name, next)
		if !errors.Is(err, syscall.EBUSY) { // the kernel could not drop its caches yet
			must(r.t, err)
			limit = next
		}
	}
}

// held returns the anonymous memory of a member, and fails the test if any was killed.
func (r *run) held(m *clustertest.Member) int64 {
	r.Live(r.t)
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/statm", m.Pid()))
	must(r.t, err)
	var size, resident, ofFiles int64
	_, err = fmt.Sscan(string(text), &size, &resident, &ofFiles)
	must(r.t, err)
	return (resident - ofFiles) * int64(os.Getpagesize())
}

func (r *run) pause() { time.Sleep(pauseMin + time.Duration(r.random.Int64N(int64(pauseMin)))) }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
