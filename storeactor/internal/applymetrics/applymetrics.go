// Package applymetrics is the histogram etcd_server_apply_duration_seconds, with etcd's labels.
package applymetrics

import (
	"errors"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/storeactor/internal/schema"
)

// Op is a kind of entry, for the label op.
type Op uint8

// The kinds that OpOf does not find by a field of the request.
const (
	unknown Op = iota // AuthStatus, for which etcd has no name
	ClusterVersion
	MemberAttributes
	Downgrade
	firstRequest
	// None marks an entry that is not counted: a leader's first entry, a conf change, or a range that nobody waits for.
	None = Op(len(ops))
)

// ops is indexed by Op. The most frequent requests come first.
var ops = [...]struct {
	name string
	is   func(*pb.InternalRaftRequest) bool
}{
	unknown:          {name: "unknown"},
	ClusterVersion:   {name: "ClusterVersionSet"},
	MemberAttributes: {name: "ClusterMemberAttrSet"},
	Downgrade:        {name: "DowngradeInfoSet"},
	{"Put", func(r *pb.InternalRaftRequest) bool { return r.Put != nil }},
	{"Txn", func(r *pb.InternalRaftRequest) bool { return r.Txn != nil }},
	{"Range", func(r *pb.InternalRaftRequest) bool { return r.Range != nil }},
	{"DeleteRange", func(r *pb.InternalRaftRequest) bool { return r.DeleteRange != nil }},
	{"Compaction", func(r *pb.InternalRaftRequest) bool { return r.Compaction != nil }},
	{"LeaseGrant", func(r *pb.InternalRaftRequest) bool { return r.LeaseGrant != nil }},
	{"LeaseRevoke", func(r *pb.InternalRaftRequest) bool { return r.LeaseRevoke != nil }},
	{"LeaseCheckpoint", func(r *pb.InternalRaftRequest) bool { return r.LeaseCheckpoint != nil }},
	{"Alarm", func(r *pb.InternalRaftRequest) bool { return r.Alarm != nil }},
	{"AuthEnable", func(r *pb.InternalRaftRequest) bool { return r.AuthEnable != nil }},
	{"AuthUserAdd", func(r *pb.InternalRaftRequest) bool { return r.AuthUserAdd != nil }},
	{"AuthUserDelete", func(r *pb.InternalRaftRequest) bool { return r.AuthUserDelete != nil }},
	{"AuthUserChangePassword", func(r *pb.InternalRaftRequest) bool { return r.AuthUserChangePassword != nil }},
	{"AuthUserGrantRole", func(r *pb.InternalRaftRequest) bool { return r.AuthUserGrantRole != nil }},
	{"AuthUserRevokeRole", func(r *pb.InternalRaftRequest) bool { return r.AuthUserRevokeRole != nil }},
	{"AuthRoleAdd", func(r *pb.InternalRaftRequest) bool { return r.AuthRoleAdd != nil }},
	{"AuthRoleDelete", func(r *pb.InternalRaftRequest) bool { return r.AuthRoleDelete != nil }},
	{"AuthRoleGrantPermission", func(r *pb.InternalRaftRequest) bool { return r.AuthRoleGrantPermission != nil }},
	{"AuthRoleRevokePermission", func(r *pb.InternalRaftRequest) bool { return r.AuthRoleRevokePermission != nil }},
	{"AuthDisable", func(r *pb.InternalRaftRequest) bool { return r.AuthDisable != nil }},
	{"Authenticate", func(r *pb.InternalRaftRequest) bool { return r.Authenticate != nil }},
	{"AuthUserGet", func(r *pb.InternalRaftRequest) bool { return r.AuthUserGet != nil }},
	{"AuthUserList", func(r *pb.InternalRaftRequest) bool { return r.AuthUserList != nil }},
	{"AuthRoleGet", func(r *pb.InternalRaftRequest) bool { return r.AuthRoleGet != nil }},
	{"AuthRoleList", func(r *pb.InternalRaftRequest) bool { return r.AuthRoleList != nil }},
}

// OpOf returns the kind of a request.
func OpOf(r *pb.InternalRaftRequest) Op {
	for op := firstRequest; op < None; op++ {
		if ops[op].is(r) {
			return op
		}
	}
	return unknown
}

// Entry is one entry that was applied.
type Entry struct {
	series Op // index into Histogram.series: 2 * Op, plus 1 after a success
	took   time.Duration
}

// Append adds an applied entry to list, which collects the entries of one turn of the store. It skips an entry with
// the op None.
func Append(list []Entry, op Op, err error, took time.Duration) []Entry {
	if op == None {
		return list
	}
	series := 2 * op
	if err == nil || errors.Is(err, schema.ErrCompacted) { // etcd counts ErrCompacted as a success
		series++
	}
	return append(list, Entry{series, took})
}

// Histogram is a prometheus.Collector. It caches its series, because finding a series by its labels takes a lock and
// a hash computation. Only one goroutine may call Add.
type Histogram struct {
	*prometheus.HistogramVec
	series [2 * None]prometheus.Observer
}

// NewHistogram makes an empty histogram.
func NewHistogram() *Histogram {
	return &Histogram{HistogramVec: prometheus.NewHistogramVec(prometheus.HistogramOpts{
		Name: "etcd_server_apply_duration_seconds", Help: "The latency distributions of v2 apply called by backend.",
		Buckets: prometheus.ExponentialBuckets(0.0001, 2, 20),
	}, []string{"version", "op", "success"})}
}

// Add records the durations of a turn's entries. It returns how many entries took longer than slow, and the longest
// duration.
func (h *Histogram) Add(entries []Entry, slow time.Duration) (count int, slowest time.Duration) {
	for _, e := range entries {
		if h.series[e.series] == nil {
			h.series[e.series] = h.WithLabelValues("v3", ops[e.series/2].name, strconv.FormatBool(e.series%2 == 1))
		}
		h.series[e.series].Observe(e.took.Seconds())
		slowest = max(slowest, e.took)
		if e.took > slow {
			count++
		}
	}
	return count, slowest
}
