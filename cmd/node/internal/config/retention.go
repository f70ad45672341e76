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

// The words of --auto-compaction-mode.
const (
	compactionPeriodic = "periodic"
	compactionRevision = "revision"
)

// Retention reads --auto-compaction-mode and --auto-compaction-retention as etcd does: a plain number is hours or, in
// revision mode, revisions; anything else is a duration. A negative duration, with which etcd compacts several times
// a second, keeps all history, as do more hours than a duration can say.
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

// parseRetention gives the retention as a plain number or as a duration; the other is 0.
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

// RetentionWarning explains an --auto-compaction-retention by which nothing is ever compacted. It is "" for any other.
// In revision mode, etcd reads a duration as its number of nanoseconds. Reading it as a period instead would delete
// history that the cluster has kept so far.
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
