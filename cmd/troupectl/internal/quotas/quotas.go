// Package quotas reads the quotas of a cluster, and estimates how much of a quota a write uses.
package quotas

import (
	"bytes"
	"context"
	"slices"
	"strings"
	"time"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/cmd/troupectl/internal/cli"
)

const (
	// grace is how long Read waits for the remaining endpoints after the first one has responded.
	grace = 500 * time.Millisecond

	// recordOverhead is the number of bytes that a stored revision needs in addition to its key and value. elementOverhead
	// is what the record needs on top of that in its bbolt page.
	recordOverhead  = 40
	elementOverhead = 24
	// bbolt puts at least two records on a leaf page, and adds more as long as they fit into pageFillBytes.
	pageBytes     = 4096
	pageFillBytes = pageBytes * 9 / 10
)

// Quota is a limit on one member, in bytes.
type Quota struct {
	// Prefix is the key prefix that the quota limits. It is empty for the quota of the whole database, in which case Used
	// does not include free pages.
	Prefix      string
	Limit, Used int64
}

// Cost estimates how many bytes of the quota a write of this key and value size uses.
func (q Quota) Cost(key string, valueBytes int) int64 {
	record := int64(len(key) + valueBytes + recordOverhead)
	if !strings.HasPrefix(key, q.Prefix) {
		return 0
	}
	if q.Prefix != "" {
		return record
	}
	record += elementOverhead
	perLeaf := max(2, pageFillBytes/record)
	pages := (perLeaf*record + pageBytes - 1) / pageBytes
	return pages * pageBytes / perLeaf
}

// Read returns the quotas that the endpoints report. It uses both the Status call and the /metrics page, because
// neither is enough. The metrics may be served on another port. Status lacks the prefix quotas and, on etcd 3.5, the
// database's quota too.
func Read(ctx context.Context, e *cli.Env, client *clientv3.Client) []Quota {
	ctx, cancel := e.Timeout(ctx)
	defer cancel()
	endpoints := e.Endpoints()
	found := make([][]Quota, len(endpoints))
	if s, err := pb.NewMaintenanceClient(client.ActiveConnection()).Status(ctx, &pb.StatusRequest{}); err == nil {
		found = append(found, []Quota{{Limit: s.DbSizeQuota, Used: s.DbSizeInUse}})
	}
	cli.Each(endpoints, func(i int, endpoint string) {
		if page, err := e.Get(ctx, endpoint, "/metrics"); err == nil {
			time.AfterFunc(grace, cancel)
			found[i] = fromMetrics(page)
		}
	})
	return slices.DeleteFunc(slices.Concat(found...), func(q Quota) bool { return q.Limit <= 0 })
}

func fromMetrics(page []byte) (all []Quota) {
	parser := expfmt.NewTextParser(model.UTF8Validation)
	metrics, err := parser.TextToMetricFamilies(bytes.NewReader(page))
	if err != nil {
		return nil
	}
	for _, names := range []struct{ limit, used string }{
		{"etcd_server_quota_backend_bytes", "etcd_mvcc_db_total_size_in_use_in_bytes"},
		{"troupe_store_prefix_quota_limit_bytes", "troupe_store_prefix_quota_used_bytes"},
	} {
		used := byPrefix(metrics[names.used])
		for prefix, limit := range byPrefix(metrics[names.limit]) {
			all = append(all, Quota{Prefix: prefix, Limit: limit, Used: used[prefix]})
		}
	}
	return all
}

func byPrefix(gauge *dto.MetricFamily) map[string]int64 {
	values := map[string]int64{}
	for _, series := range gauge.GetMetric() {
		var prefix string
		for _, label := range series.GetLabel() {
			if label.GetName() == "prefix" {
				prefix = label.GetValue()
			}
		}
		values[prefix] = int64(series.GetGauge().GetValue())
	}
	return values
}
