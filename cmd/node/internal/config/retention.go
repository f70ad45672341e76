package config

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"time"

	"troupe/cmd/internal/fatal"
	"troupe/storeactor"
)

// The values of --auto-compaction-mode.
const (
	compactionPeriodic = "periodic"
	compactionRevision = "revision"
)

// Retention parses --auto-compaction-mode and --auto-compaction-retention as etcd does. A plain number means hours in
// periodic mode, and revisions in revision mode. Any other value is parsed as a duration.
//
// Besides 0 and "", two kinds of value turn automatic compaction off: a negative duration, with which etcd would
// compact several times a second, and a number of hours that overflows time.Duration.
func Retention(c *Config) (storeactor.Retention, error) {
	const help = "--auto-compaction-retention is a number of hours or a duration such as 30m, " +
		"or in revision mode a number of revisions; 0 turns it off"
	var keep storeactor.Retention
	switch c.AutoCompactionMode {
	case compactionPeriodic, compactionRevision:
	case "":
		return keep, errors.New("undefined auto-compaction-mode: --auto-compaction-mode is periodic or revision")
	default:
		return keep, fmt.Errorf("unknown auto-compaction-mode %q: --auto-compaction-mode is periodic or revision",
			c.AutoCompactionMode)
	}
	number, period, err := c.parseRetention()
	switch {
	case err != nil:
		return keep, fatal.Mark(fmt.Errorf("error parsing CompactionRetention: %w: %s", err, help))
	case c.AutoCompactionMode == compactionRevision:
		keep.Revisions = max(number, int64(period))
	case number <= int64(math.MaxInt64/time.Hour):
		keep.Period = max(time.Duration(number)*time.Hour, period)
	}
	return keep, nil
}

// parseRetention parses --auto-compaction-retention as either a plain number or a duration. The other result is 0.
func (c *Config) parseRetention() (number int64, period time.Duration, err error) {
	text := c.AutoCompactionRetention
	if text == "" {
		return 0, 0, nil
	}
	if number, err = strconv.ParseInt(text, 10, 64); err == nil && number >= 0 {
		return number, 0, nil
	}
	period, err = time.ParseDuration(text)
	return 0, period, err
}

// RetentionWarning returns a warning if --auto-compaction-retention is set to a nonzero value with which practically
// nothing is compacted. Otherwise it returns "".
//
// One such value is a duration in revision mode. etcd takes the duration's nanoseconds as the number of revisions to
// keep, and so does troupe. If troupe treated the value as a period, it would delete history that the cluster has kept
// so far.
func RetentionWarning(c *Config) string {
	number, period, _ := c.parseRetention() // Validate reports the error
	switch keep, _ := Retention(c); {
	case keep == (storeactor.Retention{}) && (number != 0 || period != 0):
		return "--auto-compaction-retention is negative or too many hours: nothing is compacted"
	case period > 0 && c.AutoCompactionMode == compactionRevision:
		return fmt.Sprintf("--auto-compaction-retention is a duration, but the mode is revision: %s keeps %d revisions, "+
			"which is practically all; give a number, or --auto-compaction-mode=periodic", c.AutoCompactionRetention,
			int64(period))
	}
	return ""
}
