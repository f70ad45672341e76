package facts

import (
	"cmp"
	"sync"

	"github.com/prometheus/client_golang/prometheus"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/proto"
	"troupe/proto/etcdversion"
)

// alarmsMax limits the metric series for alarms whose member ID is not in the cluster. A client can raise an alarm with
// any ID, and could otherwise create any number of series.
const alarmsMax = 64

var (
	peersDesc = prometheus.NewDesc("etcd_network_known_peers", "The current number of known peers.",
		[]string{"Local", "Remote"}, nil)
	versionDesc = prometheus.NewDesc("etcd_cluster_version",
		"Which version is running. 1 for 'cluster_version' label with current cluster version",
		[]string{"cluster_version"}, nil)
	alarmsDesc = prometheus.NewDesc("etcd_debugging_server_alarms",
		"Alarms for every member in cluster. 1 for 'server_id' label with current ID. "+
			"2 for 'alarm_type' label with type of this alarm", []string{"server_id", "alarm_type"}, nil)
)

// clusterCollector reports the members, the cluster version and the alarms at the time of a scrape. It keeps reporting
// earlier versions and cleared alarms with the value 0. If those series just disappeared, a Prometheus query would go
// on returning their last value for a while.
type clusterCollector struct {
	cfg Config

	mu       sync.Mutex
	versions map[string]bool
	alarms   map[alarm]bool
}

type alarm struct {
	member proto.MemberID
	kind   pb.AlarmType
}

// Describe implements prometheus.Collector.
func (c *clusterCollector) Describe(out chan<- *prometheus.Desc) {
	out <- peersDesc
	out <- versionDesc
	out <- alarmsDesc
}

// Collect implements prometheus.Collector.
func (c *clusterCollector) Collect(out chan<- prometheus.Metric) {
	c.mu.Lock()
	defer c.mu.Unlock()
	report := func(desc *prometheus.Desc, current bool, labels ...string) {
		out <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, oneIf(current), labels...)
	}
	state := c.cfg.State()
	m := cmp.Or(state.Membership, new(proto.Membership))
	for _, member := range m.Members { // etcd counts a member among its own peers
		report(peersDesc, true, c.cfg.ID.String(), member.ID.String())
	}

	current := etcdversion.Short(m.ClusterVersion)
	c.versions[current], c.versions[etcdversion.Short(m.Lowered.From)] = true, true
	for version := range c.versions {
		if version != "" && current != "" {
			report(versionDesc, version == current, version)
		}
	}

	for _, raised := range state.Alarms {
		a := alarm{proto.MemberID(raised.MemberID), raised.Alarm}
		if _, seen := c.alarms[a]; seen || len(c.alarms) < alarmsMax || m.Member(a.member) != nil {
			c.alarms[a] = true
		}
	}
	for a, raised := range c.alarms {
		report(alarmsDesc, raised, a.member.String(), a.kind.String())
		c.alarms[a] = false
	}
}
