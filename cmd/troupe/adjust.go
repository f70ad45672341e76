package main

import (
	"slices"
	"time"

	"troupe/cmd/node"
)

const (
	// hashCheckIntervalMin is the shortest interval of a hash check, each of which reads the database.
	hashCheckIntervalMin = 100 * time.Millisecond
	// raftTimeoutMin outlasts the 1.7 s between etcd's heartbeats on an idle stream. etcd too raises short timeouts.
	raftTimeoutMin = 2 * time.Second
)

// adjust replaces values with which etcd starts, but which would make this member useless or keep a core busy.
func (o *options) adjust() {
	c, standard := &o.node, node.Default()
	d, discovery := &c.Discovery, &standard.Discovery
	for _, a := range []struct {
		flag           string
		value          *time.Duration
		least, instead time.Duration
	}{
		{"corrupt-check-time", &c.CorruptCheckTime, hashCheckIntervalMin, time.Minute},
		{"compact-hash-check-time", &c.CompactHashCheckTime, hashCheckIntervalMin, standard.CompactHashCheckTime},
		{"downgrade-check-time", &c.DowngradeCheckTime, time.Millisecond, standard.DowngradeCheckTime},
		{"watch-progress-notify-interval", &c.WatchProgressInterval, 0, standard.WatchProgressInterval},
		{"backend-batch-interval", &c.BatchInterval, time.Millisecond, standard.BatchInterval},
		{"compaction-sleep-interval", &c.CompactionSleep, 0, standard.CompactionSleep},
		{"warning-unary-request-duration", &c.WarningUnaryDuration, 0, standard.WarningUnaryDuration},
		{"warning-apply-duration", &c.WarningApplyDuration, 0, standard.WarningApplyDuration},
		{"raft-read-timeout", &c.RaftReadTimeout, raftTimeoutMin, standard.RaftReadTimeout},
		{"raft-write-timeout", &c.RaftWriteTimeout, raftTimeoutMin, standard.RaftWriteTimeout},
		{"grpc-keepalive-min-time", &c.KeepaliveMinTime, 0, standard.KeepaliveMinTime},
		{"grpc-keepalive-interval", &c.KeepaliveInterval, time.Millisecond, standard.KeepaliveInterval},
		{"grpc-keepalive-timeout", &c.KeepaliveTimeout, time.Millisecond, standard.KeepaliveTimeout},
		{"discovery-dial-timeout", &d.DialTimeout, time.Millisecond, discovery.DialTimeout},
		{"discovery-request-timeout", &d.RequestTimeout, time.Millisecond, discovery.RequestTimeout},
		{"discovery-keepalive-time", &d.KeepaliveTime, 0, discovery.KeepaliveTime},
		{"discovery-keepalive-timeout", &d.KeepaliveTimeout, time.Millisecond, discovery.KeepaliveTimeout},
	} {
		if *a.value != 0 && *a.value < a.least {
			o.warn("--%s=%v is below %v: using %v", a.flag, *a.value, a.least, a.instead)
			*a.value = a.instead
		}
	}
	replace(o, "max-txn-ops", &c.MaxTxnOps, c.MaxTxnOps == 0, standard.MaxTxnOps)
	replace(o, "backend-batch-limit", &c.BatchLimit, c.BatchLimit < 0, standard.BatchLimit)
	replace(o, "compaction-batch-limit", &c.CompactionBatchLimit, c.CompactionBatchLimit < 0,
		standard.CompactionBatchLimit)
	replace(o, "backend-bbolt-freelist-type", &c.FreelistType, !slices.Contains([]string{"map", "array"}, c.FreelistType),
		standard.FreelistType)
	unused := c.AutoCompactionRetention == "" || c.AutoCompactionRetention == "0" // etcd 3.5 needs no mode then
	replace(o, "auto-compaction-mode", &c.AutoCompactionMode, unused && c.AutoCompactionMode == "", "periodic")
	replace(o, "metrics", &o.metrics, !slices.Contains([]string{"", "basic", "extensive"}, o.metrics), "basic")
}

// replace gives a flag another value if it is unfit, and warns.
func replace[T int | string](o *options, flagName string, value *T, unfit bool, instead T) {
	if unfit {
		o.warn("--%s=%v makes no sense: using %v", flagName, *value, instead)
		*value = instead
	}
}
