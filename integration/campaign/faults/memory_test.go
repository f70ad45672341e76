//go:build long

package faults

import (
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
	"troupe/integration/harness/cgroup"
)

const (
	largeBytes = 320 << 20
	smallBytes = largeBytes / 2
	// marginBytes is how far a step of lowering stays above what the member holds.
	marginBytes = 12 << 20
	stepPause   = 50 * time.Millisecond
	// resizeTimeout bounds the lowering, and the wait for the member to use its memory again.
	resizeTimeout = 2 * time.Minute
)

// container returns the words that run a member under its memory limit. Only this version gets one.
func (r *run) container(m *clustertest.Member) []string {
	if r.cgroup == "" || m.Kind != harness.Troupe {
		return nil
	}
	if r.containers[m] == nil {
		words, err := cgroup.Limit(r.cgroup, m.Name, "memory.limit_in_bytes", "memory.max", largeBytes)
		must(r.t, err)
		r.containers[m] = words
	}
	return r.containers[m]
}

// halveMemory acts as an autoscaler does, while clients ask for more than either limit holds. The member must live, and
// use what it gets back.
func (r *run) halveMemory(struck group) func() {
	m := struck[0]
	flood := startFlood(r.t, m)
	r.hold(paced(holdTime), paced(holdTime)+2*time.Second)
	r.lower(m)
	r.hold(time.Second, 2*time.Second)
	r.afterwards(func() {
		defer flood.stop()
		harness.Eventually(r.t, resizeTimeout, m.Name+" holds more responses than half would allow", func() error {
			r.Live(r.t) // fails if a member was killed
			if bytes := m.Metric(r.t, "troupe_gateway_answer_bytes_in_flight"); bytes < smallBytes {
				return fmt.Errorf("it holds %.0f bytes", bytes)
			}
			return nil
		})
		r.compact()
	})
	return func() { must(r.t, cgroup.Resize(r.cgroup, m.Name, largeBytes)) }
}

// lower goes in steps, each to just above what the member holds. Version 1 of cgroups would refuse a limit below that,
// and version 2 would kill the member.
func (r *run) lower(m *clustertest.Member) {
	limit := int64(largeBytes)
	for end := time.Now().Add(resizeTimeout); limit > smallBytes; time.Sleep(stepPause) {
		if time.Now().After(end) {
			r.t.Fatalf("%s does not give way: it holds %d MiB under a limit of %d", m, r.held(m)>>20, limit>>20)
		}
		next := max(r.held(m)+marginBytes, smallBytes)
		if next >= limit {
			continue
		}
		err := cgroup.Resize(r.cgroup, m.Name, next)
		if !errors.Is(err, syscall.EBUSY) { // the kernel could not drop its caches yet
			must(r.t, err)
			limit = next
		}
	}
}

// held returns the memory that the kernel cannot take from a member, and fails the test if any was killed.
func (r *run) held(m *clustertest.Member) int64 {
	r.Live(r.t)
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/statm", m.Pid()))
	must(r.t, err)
	var size, resident, ofFiles int64
	_, err = fmt.Sscan(string(text), &size, &resident, &ofFiles)
	must(r.t, err)
	sockets, err := cgroup.SocketBytes(r.cgroup, m.Name)
	must(r.t, err)
	return (resident-ofFiles)*int64(os.Getpagesize()) + sockets
}
