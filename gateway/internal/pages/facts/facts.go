package facts

import (
	"os"
	"runtime"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"troupe/gateway/internal/pages/health"
	"troupe/proto"
)

// Config describes the member.
type Config struct {
	ID                           proto.MemberID
	ServerVersion, TroupeVersion string
	// Features overrides the defaults of the feature gates.
	Features        map[string]bool
	State           func() health.State
	DescriptorLimit func() float64
}

// features are etcd's feature gates with their defaults.
var features = []struct {
	name, stage string
	enabled     bool
}{
	{"AllAlpha", "ALPHA", false},
	{"AllBeta", "BETA", false},
	{"CompactHashCheck", "ALPHA", false},
	{"FastLeaseKeepAlive", "BETA", true},
	{"InitialCorruptCheck", "ALPHA", false},
	{"LeaseCheckpoint", "ALPHA", false},
	{"LeaseCheckpointPersist", "ALPHA", false},
	{"PriorityRequest", "ALPHA", false},
	{"SetMemberLocalAddr", "ALPHA", false},
	{"StopGRPCServiceOnDefrag", "ALPHA", false},
	{"TxnModeWriteWithSharedBuffer", "BETA", true},
}

// absent are the metrics for the parts of etcd that troupe does not have. They are exported with the value 0, because
// existing alerting rules and dashboards refer to them.
var absent = []struct {
	name, help string
	counter    bool
}{
	// The v2 store.
	{"etcd_debugging_store_expires_total", "Total number of expired keys.", true},
	{"etcd_debugging_store_watch_requests_total",
		"Total number of incoming watch requests (new or reestablished).", true},
	{"etcd_debugging_store_watchers", "Count of currently active watchers.", false},
	// The sub-command grpc-proxy.
	{"etcd_grpc_proxy_cache_hits_total", "Total number of cache hits", false},
	{"etcd_grpc_proxy_cache_keys_total", "Total number of keys/ranges cached", false},
	{"etcd_grpc_proxy_cache_misses_total", "Total number of cache misses", false},
	{"etcd_grpc_proxy_events_coalescing_total", "Total number of events coalescing", true},
	{"etcd_grpc_proxy_watchers_coalescing_total", "Total number of current watchers coalescing", false},
}

// Register registers the metrics.
func Register(registry prometheus.Registerer, cfg Config) {
	metrics := promauto.With(registry)
	constant := func(name, help string, labels prometheus.Labels, value float64) {
		metrics.NewGauge(prometheus.GaugeOpts{Name: name, Help: help, ConstLabels: labels}).Set(value)
	}
	constant("etcd_server_version", "Which version is running. 1 for 'server_version' label with current version.",
		prometheus.Labels{"server_version": cfg.ServerVersion}, 1)
	constant("troupe_version", "Which version of troupe is running. 1 for 'version' label with current version.",
		prometheus.Labels{"version": cfg.TroupeVersion}, 1)
	constant("etcd_server_go_version",
		"Which Go version server is running with. 1 for 'server_go_version' label with current version.",
		prometheus.Labels{"server_go_version": runtime.Version()}, 1)
	for _, f := range features {
		if enabled, ok := cfg.Features[f.name]; ok {
			f.enabled = enabled
		}
		constant("etcd_server_feature_enabled", "Whether or not a feature is enabled. 1 is enabled, 0 is not.",
			prometheus.Labels{"name": f.name, "stage": f.stage}, oneIf(f.enabled))
	}
	for _, m := range absent {
		if m.counter {
			metrics.NewCounter(prometheus.CounterOpts{Name: m.name, Help: m.help})
		} else {
			constant(m.name, m.help, nil, 0)
		}
	}
	metrics.NewGaugeFunc(prometheus.GaugeOpts{Name: "etcd_server_quota_backend_bytes",
		Help: "Current backend storage quota size in bytes."}, func() float64 { return float64(cfg.State().Quota) })
	metrics.NewGaugeFunc(prometheus.GaugeOpts{Name: "os_fd_used", Help: "The number of used file descriptors."},
		usedDescriptors)
	metrics.NewGaugeFunc(prometheus.GaugeOpts{Name: "os_fd_limit", Help: "The file descriptor limit."},
		cfg.DescriptorLimit)
	registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
		&clusterCollector{cfg: cfg, versions: map[string]bool{}, alarms: map[alarm]bool{}})
}

// usedDescriptors counts the process's open file descriptors, except the one that it opens to list them. It returns 0
// on systems without /proc.
func usedDescriptors() float64 {
	entries, _ := os.ReadDir("/proc/self/fd")
	return float64(max(len(entries)-1, 0))
}

func oneIf(condition bool) float64 {
	if condition {
		return 1
	}
	return 0
}
