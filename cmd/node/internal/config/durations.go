package config

import (
	"fmt"
	"time"
)

const (
	// hashCheckIntervalMin is the shortest allowed interval between hash checks, because each check reads the database.
	hashCheckIntervalMin = 100 * time.Millisecond
	// raftTimeoutMin is the lowest value of --raft-read-timeout and --raft-write-timeout. It must exceed the 1.7 s between
	// etcd's heartbeats on an idle peer stream. etcd also raises timeouts that are too short.
	raftTimeoutMin = 2 * time.Second
)

// durationFlag has the rules for one of etcd's duration flags.
type durationFlag struct {
	name  string
	value *time.Duration
	// AdjustDurations replaces a nonzero value below the field least with the field instead. It replaces a value of zero
	// only if zeroIsDefault is set.
	least, instead time.Duration
	zeroIsDefault  bool
	validate       func(name string, value time.Duration) error
}

func (c *Config) durationFlags() []durationFlag {
	std := Default()
	d, discovery := &c.Discovery, &std.Discovery
	positive, notNegative := positive[time.Duration], notNegative[time.Duration]
	return []durationFlag{
		{"corrupt-check-time", &c.CorruptCheckTime, hashCheckIntervalMin, time.Minute, false, notNegative},
		{"compact-hash-check-time", &c.CompactHashCheckTime, hashCheckIntervalMin, std.CompactHashCheckTime, false,
			c.checkCompactHashTime},
		{"downgrade-check-time", &c.DowngradeCheckTime, time.Millisecond, std.DowngradeCheckTime, false, notNegative},
		{"watch-progress-notify-interval", &c.WatchProgressInterval, 0, std.WatchProgressInterval, true, positive},
		{"backend-batch-interval", &c.BatchInterval, time.Millisecond, std.BatchInterval, true, positive},
		{"compaction-sleep-interval", &c.CompactionSleep, 0, std.CompactionSleep, true, notNegative},
		{"warning-unary-request-duration", &c.WarningUnaryDuration, 0, std.WarningUnaryDuration, false, notNegative},
		{"warning-apply-duration", &c.WarningApplyDuration, 0, std.WarningApplyDuration, false, notNegative},
		{"raft-read-timeout", &c.RaftReadTimeout, raftTimeoutMin, std.RaftReadTimeout, false, notNegative},
		{"raft-write-timeout", &c.RaftWriteTimeout, raftTimeoutMin, std.RaftWriteTimeout, false, notNegative},
		{"grpc-keepalive-min-time", &c.KeepaliveMinTime, 0, std.KeepaliveMinTime, false, notNegative},
		{"grpc-keepalive-interval", &c.KeepaliveInterval, time.Millisecond, std.KeepaliveInterval, false, notNegative},
		{"grpc-keepalive-timeout", &c.KeepaliveTimeout, time.Millisecond, std.KeepaliveTimeout, false, notNegative},
		{"discovery-dial-timeout", &d.DialTimeout, time.Millisecond, discovery.DialTimeout, false, notNegative},
		{"discovery-request-timeout", &d.RequestTimeout, time.Millisecond, discovery.RequestTimeout, false, notNegative},
		{"discovery-keepalive-time", &d.KeepaliveTime, 0, discovery.KeepaliveTime, false, notNegative},
		{"discovery-keepalive-timeout", &d.KeepaliveTimeout, time.Millisecond, discovery.KeepaliveTimeout, false,
			notNegative},
	}
}

func (c *Config) checkCompactHashTime(name string, value time.Duration) error {
	return require(name, value, !c.CompactHashCheck || value > 0, "be >0")
}

// AdjustDurations replaces durations that etcd accepts, but that are invalid in troupe or would keep a CPU core busy.
// It returns a warning for each nonzero value that it has replaced.
func (c *Config) AdjustDurations() (warnings []string) {
	for _, f := range c.durationFlags() {
		switch {
		case *f.value == 0 && f.zeroIsDefault:
			*f.value = f.instead
		case *f.value != 0 && *f.value < f.least:
			warnings = append(warnings, fmt.Sprintf("--%s=%v is below %v: using %v", f.name, *f.value, f.least, f.instead))
			*f.value = f.instead
		}
	}
	return warnings
}
