package peerapi

import (
	"context"
	"fmt"
	"math"
	"net/http"
	"strconv"
	"strings"

	"troupe/proto"
)

// metricsBytesMax bounds the size of a member's metrics page. etcd's page has about 200 KiB.
const metricsBytesMax = 2 << 20

// StatusFromMetrics reads a member's status from the metrics at its client URL. It sets only the ID, Leads, Follows,
// Links, the two indexes, the database sizes and the quota. It fails if the metrics belong to another member.
func (c *Client) StatusFromMetrics(ctx context.Context, clientURL string, id proto.MemberID) (Status, error) {
	var s Status
	if _, err := c.do(ctx, clientURL, call{method: http.MethodGet, path: "/metrics", limit: metricsBytesMax,
		decode: func(body []byte) error {
			s = parseMetrics(string(body))
			return nil
		}}); err != nil {
		return Status{}, err
	}
	if s.ID != id {
		return Status{}, fmt.Errorf("%s does not serve the metrics of member %v", clientURL, id)
	}
	return s, nil
}

// parseMetrics picks a few gauges out of Prometheus text and skips all other lines.
func parseMetrics(text string) Status {
	s := Status{Links: map[proto.MemberID]bool{}}
	for line := range strings.Lines(text) {
		series, number, _ := strings.Cut(strings.TrimSpace(line), " ")
		value, err := strconv.ParseFloat(number, 64)
		if err != nil || math.IsNaN(value) || value < 0 || value >= math.MaxInt64 {
			continue
		}
		switch name, labels, _ := strings.Cut(series, "{"); name {
		case "etcd_server_id":
			s.ID = memberLabel(labels, "server_id")
		case "etcd_network_active_peers":
			s.Links[memberLabel(labels, "Remote")] = value > 0
		case "etcd_server_is_leader":
			s.Leads = value > 0
		case "etcd_server_has_leader":
			s.Follows = value > 0
		case "etcd_server_proposals_committed_total":
			s.Commit = proto.Index(value)
		case "etcd_server_proposals_applied_total":
			s.Applied = proto.Index(value)
		case "etcd_mvcc_db_total_size_in_bytes":
			s.DBSize = int64(value)
		case "etcd_mvcc_db_total_size_in_use_in_bytes":
			s.DBSizeInUse = int64(value)
		case "etcd_server_quota_backend_bytes":
			s.Quota = int64(value)
		}
	}
	s.Follows = s.Follows && !s.Leads
	return s
}

// memberLabel returns the member ID in a label, or 0.
func memberLabel(labels, name string) proto.MemberID {
	_, rest, _ := strings.Cut(labels, name+`="`)
	text, _, _ := strings.Cut(rest, `"`)
	id, err := strconv.ParseUint(text, 16, 64)
	if err != nil {
		return 0
	}
	return proto.MemberID(id)
}
