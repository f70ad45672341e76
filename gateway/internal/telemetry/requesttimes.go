package telemetry

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/raftactor"
	"troupe/storeactor"
)

// KindOf returns the name of the request field that is set in r, such as "Put". The name is used for the metric label
// "type" and in the audit log.
func KindOf(r *pb.InternalRaftRequest) string {
	switch { // avoids reflection for the frequent kinds
	case r.Put != nil:
		return "Put"
	case r.Txn != nil:
		return "Txn"
	case r.DeleteRange != nil:
		return "DeleteRange"
	case r.LeaseGrant != nil:
		return "LeaseGrant"
	case r.LeaseRevoke != nil:
		return "LeaseRevoke"
	}
	entry := reflect.ValueOf(r).Elem()
	for i := range entry.NumField() {
		field, value := entry.Type().Field(i), entry.Field(i)
		if field.IsExported() && field.Name != "Header" && value.Kind() == reflect.Pointer && !value.IsNil() {
			return field.Name
		}
	}
	return "unknown"
}

// RequestTimes is the histogram etcd_server_request_duration_seconds. It records the duration of reads, and the time
// from a proposal to its apply. That includes the proposals that the member makes itself. RequestTimes is safe for
// concurrent use.
type RequestTimes struct {
	all *prometheus.HistogramVec
}

// NewRequestTimes creates the histogram, and registers it with r unless r is nil.
func NewRequestTimes(r prometheus.Registerer) (*RequestTimes, error) {
	t := &RequestTimes{all: prometheus.NewHistogramVec(prometheus.HistogramOpts{
		Name:    "etcd_server_request_duration_seconds",
		Help:    "Response latency distribution in seconds for each type.",
		Buckets: prometheus.ExponentialBuckets(0.001, 2, 14),
	}, []string{"type", "success"})}
	if r == nil {
		return t, nil
	}
	return t, r.Register(t.all)
}

// Proposed records the duration and the outcome of a proposal.
func (t *RequestTimes) Proposed(r *pb.InternalRaftRequest, took time.Duration, err error) {
	failed := err != nil && slices.ContainsFunc(proposalFailures, func(f error) bool { return errors.Is(err, f) })
	t.observe(KindOf(r), took, !failed)
}

func (t *RequestTimes) observe(kind string, took time.Duration, success bool) {
	t.all.WithLabelValues(kind, strconv.FormatBool(success)).Observe(took.Seconds())
}

// proposalFailures are the errors that give a proposal the label success="false", as in etcd. A proposal that is
// rejected because of its content, or that its client cancels, counts as a success.
var proposalFailures = []error{
	raftactor.ErrTimeout, raftactor.ErrTimeoutLeaderFail, raftactor.ErrNeverProposed, raftactor.ErrStopped,
	raftactor.ErrTooManyRequests, raftactor.ErrNoLeader, raftactor.ErrNotLeader, raftactor.ErrDiskStalled,
	raftactor.ErrNoSpace, storeactor.ErrDiskFull, context.DeadlineExceeded,
}
