package ordinary

import (
	"errors"
	"net/url"
	"strconv"
	"time"

	"troupe/integration/bench/internal/meter"
	"troupe/integration/bench/internal/report"
	"troupe/integration/bench/internal/runner"
)

// counters are what the kernel has counted, summed over the members.
type counters struct {
	cpu               time.Duration
	switches, packets int64
}

// tally is what the slices of one row have cost one cluster.
type tally struct {
	counters
	// kernel is the CPU time of the kernel's threads, which the idle clusters hardly use.
	kernel, length time.Duration
	// memory is the most at the end of a slice.
	memory float64
	// writes are all calls of a full pipeline.
	writes, reads, bursts meter.Latencies
}

func (t *tally) figures() report.Values {
	seconds, cpu, calls := t.length.Seconds(), (t.cpu + t.kernel).Seconds(), float64(len(t.writes))
	return report.Values{
		"cpu": 100 * cpu / seconds, "kernel": 100 * t.kernel.Seconds() / seconds, "call cpu": 1e6 * cpu / calls,
		"switches": float64(t.switches) / seconds, "packets": float64(t.packets) / seconds,
		"rate": calls / seconds, "memory": t.memory, "burst": t.bursts.Quantile(0.5),
		"write p50": t.writes.Quantile(0.5), "write p99": t.writes.Quantile(0.99),
		"read p50": t.reads.Quantile(0.5), "read p99": t.reads.Quantile(0.99),
	}
}

// startCounting returns a function that adds what the members have spent since this call to a tally.
func startCounting(cluster runner.Cluster) (func(*tally) error, error) {
	kernel := meter.ReadKernelThreads()
	before, err := readCounters(cluster)
	return func(t *tally) error {
		after, err := readCounters(cluster)
		t.kernel += meter.ReadKernelThreads().Since(kernel)
		t.cpu += after.cpu - before.cpu
		t.switches += after.switches - before.switches
		t.packets += after.packets - before.packets
		memory, errMemory := runner.SumOver(cluster, meter.AnonymousMemory)
		t.memory = max(t.memory, memory)
		return errors.Join(err, errMemory)
	}, err
}

func readCounters(cluster runner.Cluster) (counters, error) {
	peerPorts, err := peerPortsOf(cluster)
	if err != nil {
		return counters{}, err
	}
	var sum counters
	for _, member := range cluster {
		scheduled, errScheduled := meter.Scheduled(member.Pid())
		packets, errPackets := meter.PacketsSent(member.Pid(), peerPorts)
		if err := errors.Join(errScheduled, errPackets); err != nil {
			return counters{}, err
		}
		sum.cpu += scheduled.CPU
		sum.switches += scheduled.Switches
		sum.packets += packets
	}
	return sum, nil
}

func peerPortsOf(cluster runner.Cluster) ([]int, error) {
	var ports []int
	for _, member := range cluster {
		address, err := url.Parse(member.PeerURL)
		if err != nil {
			return nil, err
		}
		port, err := strconv.Atoi(address.Port())
		if err != nil {
			return nil, err
		}
		ports = append(ports, port)
	}
	return ports, nil
}
