//go:build compat

package metrics

import (
	"slices"
	"strings"
	"testing"

	"troupe/integration/harness"
)

// rule is one alert or panel: the metrics that its expression reads, and the labels that it selects or groups by.
type rule struct {
	name string
	// reads are metrics; peers are those that exist only for a member with peers.
	reads, peers []string
	labels       []string
}

// rules are the alerts of etcd's mixin, and the panels of its dashboard and of that in the operations guide. Job and
// instance are labels of the scraper's.
var rules = []rule{
	{name: "etcdMembersDown", peers: []string{"etcd_network_peer_sent_failures_total"}},
	{name: "etcdNoLeader", reads: []string{"etcd_server_has_leader"}},
	{name: "etcdHighNumberOfLeaderChanges", reads: []string{"etcd_server_leader_changes_seen_total"}},
	{name: "etcdHighNumberOfFailedGRPCRequests", reads: []string{"grpc_server_handled_total"},
		labels: []string{"grpc_service", "grpc_method", "grpc_code"}},
	{name: "etcdGRPCRequestsSlow", reads: []string{"grpc_server_handling_seconds_bucket"},
		labels: []string{"grpc_service", "grpc_method", "grpc_type", "le"}},
	{name: "etcdMemberCommunicationSlow", peers: []string{"etcd_network_peer_round_trip_time_seconds_bucket"}},
	{name: "etcdHighNumberOfFailedProposals", reads: []string{"etcd_server_proposals_failed_total"}},
	{name: "etcdHighFsyncDurations", reads: []string{"etcd_disk_wal_fsync_duration_seconds_bucket"},
		labels: []string{"le"}},
	{name: "etcdHighCommitDurations", reads: []string{"etcd_disk_backend_commit_duration_seconds_bucket"},
		labels: []string{"le"}},
	{name: "etcdDatabaseQuotaLowSpace",
		reads: []string{"etcd_mvcc_db_total_size_in_bytes", "etcd_server_quota_backend_bytes"}},
	{name: "etcdExcessiveDatabaseGrowth",
		reads: []string{"etcd_mvcc_db_total_size_in_bytes", "etcd_server_quota_backend_bytes"}},
	{name: "etcdDatabaseHighFragmentationRatio",
		reads: []string{"etcd_mvcc_db_total_size_in_use_in_bytes", "etcd_mvcc_db_total_size_in_bytes"}},
	{name: "panel RPC rate", reads: []string{"grpc_server_started_total", "grpc_server_handled_total"},
		labels: []string{"grpc_type"}},
	{name: "panel active streams", reads: []string{"grpc_server_started_total", "grpc_server_handled_total"},
		labels: []string{"grpc_service", "grpc_type"}},
	{name: "panel memory", reads: []string{"process_resident_memory_bytes"}},
	{name: "panel client traffic", reads: []string{"etcd_network_client_grpc_received_bytes_total",
		"etcd_network_client_grpc_sent_bytes_total"}},
	{name: "panel peer traffic", peers: []string{"etcd_network_peer_received_bytes_total",
		"etcd_network_peer_sent_bytes_total"}},
	{name: "panel raft proposals", reads: []string{"etcd_server_proposals_failed_total", "etcd_server_proposals_pending",
		"etcd_server_proposals_committed_total", "etcd_server_proposals_applied_total"}},
	{name: "panel health", reads: []string{"etcd_server_health_success", "etcd_server_health_failures"}},
}

func TestMetrics_EveryRuleFindsWhatItReads(t *testing.T) {
	t.Parallel()
	for _, kind := range []harness.Kind{harness.Troupe, harness.Etcd} {
		s := harness.Start(t, harness.Options{Kind: kind, Args: []string{"--metrics", "extensive"}})
		s.MustCtl(t, "put", "a", "b") // a series of durations is there from the first use on
		p := scrape(t, s)
		for _, r := range rules {
			for _, name := range r.reads {
				if !slices.ContainsFunc(sorted(p.values), func(series string) bool {
					metric, _, _ := strings.Cut(series, "{")
					have := labels(series)
					return metric == name && !slices.ContainsFunc(r.labels, func(l string) bool { return have[l] == "" })
				}) {
					t.Errorf("%s: %s reads %s%q, which is not there", kind, r.name, name, r.labels)
				}
			}
			for _, name := range r.peers {
				for series := range p.values {
					if strings.HasPrefix(series, name) {
						t.Errorf("%s: %s: a lone member shows %s", kind, r.name, series)
					}
				}
			}
		}
	}
}
