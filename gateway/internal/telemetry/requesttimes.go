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

// KindOf names an entry after the field that it sets, for the label "type" and the audit log.
func KindOf(r *pb.InternalRaftRequest) string {
	switch { // the frequent ones, without reflection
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

// RequestTimes is etcd_server_request_duration_seconds: how long reads took, and proposals until they were applied,
// those of clients and those that the member makes itself. It is safe for concurrent use.
type RequestTimes struct {
	all *prometheus.HistogramVec
}

// NewRequestTimes makes it and registers it with r, which may be nil for nowhere.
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

// proposalFailures are what etcd calls no success of a proposal. What is refused for what it asks, or left by its
// client, has been dealt with.
var proposalFailures = []error{
	raftactor.ErrTimeout, raftactor.ErrTimeoutLeaderFail, raftactor.ErrNeverProposed, raftactor.ErrStopped,
	raftactor.ErrTooManyRequests, raftactor.ErrNoLeader, raftactor.ErrNotLeader, raftactor.ErrDiskStalled,
	raftactor.ErrNoSpace, storeactor.ErrDiskFull, context.DeadlineExceeded,
}
