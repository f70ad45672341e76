package config

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/rs/zerolog"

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

// warnOfRetention says what a duration means in revision mode, where etcd reads it as its nanoseconds.
func (c *Config) warnOfRetention(log zerolog.Logger) {
	number, period, err := c.parseRetention()
	if keep, _ := Retention(c); keep == (storeactor.Retention{}) && (number != 0 || period != 0) {
		log.Warn().Msg("--auto-compaction-retention is negative or too many hours: nothing is compacted")
	}
	if err == nil && period > 0 && c.AutoCompactionMode == compactionRevision {
		log.Warn().Str("auto-compaction-retention", c.AutoCompactionRetention).Int64("revisions", int64(period)).
			Msg("--auto-compaction-retention is a duration, but the mode is revision: it keeps so many revisions, which is " +
				"practically all; give a number, or --auto-compaction-mode=periodic")
	}
}
