//go:build long

package sweep

import (
	"flag"
	"fmt"
	"log"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"troupe/integration/harness"
)

var (
	stride  = flag.Int("sweep.stride", 0, "try every nth operation; 0 is the short form, which tries a few of each series")
	seed    = flag.Uint("sweep.seed", 0, "shifts the operations that a stride tries")
	first   = flag.Int("sweep.first", 1, "number of the first operation to fail")
	last    = flag.Int("sweep.last", operationsMax, "number of the last operation to fail")
	timeout = flag.Duration("sweep.timeout", time.Minute, "how long a member may take to return")
)

const (
	// operationsMax ends a series whose starts never stop using the disk.
	operationsMax = 2000
	// The strides of the short form. Each series begins at another operation.
	shortStartStride, shortRepairStride, shortScrubStride = 67, 201, 31
	// repairClusters share the cases of a series of repairs, which mostly wait.
	repairClusters = 3
)

func TestMain(m *testing.M) {
	path := os.Getenv(scrubVariable)
	if path == "" {
		harness.Main(m)
	} else if err := scrubAsTold(path); err != nil {
		log.Fatal(err)
	}
}

var layouts = []layout{
	{name: "alone", members: 1, victims: 1},
	{name: "alone-auto", members: 1, victims: 1, auto: true, separateWAL: true},
	{name: "alone-large", members: 1, victims: 1, ballast: 17}, // from 16 MiB on, a start commits a freelist
	{name: "one-of-three", members: 3, victims: 1, separateWAL: true},
	{name: "one-of-three-auto", members: 3, victims: 1, auto: true},
	{name: "two-of-three-auto", members: 3, victims: 2, auto: true},
}

func TestSweep_Start(t *testing.T) {
	c := newCampaign(t, shortStartStride)
	for _, l := range layouts {
		for _, end := range []ending{stopped, killed} {
			for _, length := range []outage{once, moment} {
				c.add(fmt.Sprintf("%s/%s/%s", l.name, end, length), l, 1, func(s *site, n int) {
					s.restartSound(end, n, length)
				})
			}
		}
	}
}

func TestSweep_Repair(t *testing.T) {
	c := newCampaign(t, shortRepairStride)
	clusters := repairClusters
	if *stride == 0 {
		clusters = 1
	}
	for _, file := range []fileKind{database, wal} {
		l := layout{members: 3, victims: 1, auto: true, separateWAL: file == wal}
		for _, length := range []outage{once, moment} {
			c.add(fmt.Sprintf("%s/%s", file, length), l, clusters, func(s *site, n int) {
				s.restartBroken(file, n, length)
			})
		}
	}
}

// campaign runs series of cases side by side, and counts the cases.
type campaign struct {
	t             *testing.T
	stride, shift int
	series        int
	cases, failed atomic.Int64
}

func newCampaign(t *testing.T, shortStride int) *campaign {
	harness.RequireFileFaults(t)
	t.Parallel()
	c := &campaign{t: t, stride: *stride}
	if c.stride == 0 {
		c.stride = shortStride
	}
	c.shift = int(*seed % uint(c.stride))
	t.Cleanup(func() {
		t.Logf("%d cases, %d failed", c.cases.Load(), c.failed.Load())
		if c.cases.Load() == 0 && *first == 1 {
			t.Error("no operation was failed")
		}
	})
	return c
}

// add divides a series among some clusters. play runs the case that fails operation n.
func (c *campaign) add(name string, l layout, clusters int, play func(s *site, n int)) {
	const spread = 17 // has no factor in common with the short strides
	offset := (c.series*spread + c.shift) % c.stride
	c.series++
	for i := range clusters {
		c.t.Run(name, func(t *testing.T) {
			t.Parallel()
			next := *first + offset + i*c.stride
			for next <= *last {
				t.Run(fmt.Sprint("from=", next), func(t *testing.T) { c.runSite(t, l, &next, clusters*c.stride, play) })
			}
		})
	}
}

// runSite plays cases on a new cluster until one fails. At the end of the series it moves next beyond the last case.
func (c *campaign) runSite(t *testing.T, l layout, next *int, step int, play func(*site, int)) {
	n := *next
	*next = *last + 1 // a cluster that does not form ends the series
	s := newSite(t, l)
	defer func() { // also after Fatal
		if t.Failed() && s.struck() {
			t.Logf("case %d failed %s", n, s.firstFailure())
			c.cases.Add(1)
			c.failed.Add(1)
			*next = n + step
		}
	}()
	for ; n <= *last; n += step {
		play(s, n)
		if t.Failed() || !s.struck() {
			return
		}
		t.Logf("case %d: %s", n, s.firstFailure())
		c.cases.Add(1)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
