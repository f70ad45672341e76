package ordinary

import (
	"errors"
	"net/url"
	"strconv"
	"time"

	"troupe/integration/bench/internal/meter"
	"troupe/integration/bench/internal/rpc"
	"troupe/integration/bench/internal/runner"
)

// costs are summed over the members.
type costs struct {
	cpuSeconds, switches, packets, syncs float64
}

// startCounting returns a function that tells what the members have spent since this call, per second of a load of
// this length. A server that falls behind thus pays for its backlog. The scrapes are not counted, because they would
// cost an idle member more than all else.
func startCounting(cluster runner.Cluster, length time.Duration) (func() (costs, error), error) {
	syncsBefore, errSyncs := countSyncs(cluster)
	before, errProcesses := readProcesses(cluster)
	seconds := length.Seconds()
	return func() (costs, error) {
		after, errProcesses := readProcesses(cluster)
		syncsAfter, errSyncs := countSyncs(cluster)
		return costs{
			cpuSeconds: (after.cpuSeconds - before.cpuSeconds) / seconds,
			switches:   (after.switches - before.switches) / seconds,
			packets:    (after.packets - before.packets) / seconds,
			syncs:      (syncsAfter - syncsBefore) / seconds,
		}, errors.Join(errProcesses, errSyncs)
	}, errors.Join(errSyncs, errProcesses)
}

// countSyncs counts one for each sync of a WAL, and two for each commit of a database.
func countSyncs(cluster runner.Cluster) (float64, error) {
	var syncs float64
	for _, member := range cluster {
		metrics, err := rpc.Scrape(member.HTTPClient(), member.HTTPURL())
		if err != nil {
			return 0, err
		}
		syncs += metrics["etcd_disk_wal_fsync_duration_seconds_count"]
		syncs += 2 * metrics["etcd_disk_backend_commit_duration_seconds_count"]
	}
	return syncs, nil
}

// readProcesses returns what the kernel has counted for the members so far, which is all but the syncs.
func readProcesses(cluster runner.Cluster) (costs, error) {
	peerPorts, err := peerPortsOf(cluster)
	if err != nil {
		return costs{}, err
	}
	var sum costs
	for _, member := range cluster {
		scheduled, errScheduled := meter.Scheduled(member.Pid())
		packets, errPackets := meter.PacketsSent(member.Pid(), peerPorts)
		if err := errors.Join(errScheduled, errPackets); err != nil {
			return costs{}, err
		}
		sum.cpuSeconds += scheduled.CPU.Seconds()
		sum.switches += float64(scheduled.Switches)
		sum.packets += float64(packets)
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
