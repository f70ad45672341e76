package config

import (
	"strconv"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
)

// SettingsGauge returns a metric with the values of the flags that should be equal on all members. /metrics requires no
// authentication, so the values must contain no secrets or paths.
func SettingsGauge(c *Config) prometheus.Collector {
	gauge := prometheus.NewGaugeVec(prometheus.GaugeOpts{
		Name: "troupe_setting_info", Help: "1 for the value of each flag that should be equal on all members.",
	}, []string{"flag", "value"})
	token, mode, retention := "simple", compactionPeriodic, "0"
	if strings.HasPrefix(c.AuthToken, "jwt") {
		token = "jwt"
	}
	keep, _ := Retention(c) // Validate reports the error
	if keep.Revisions > 0 {
		mode, retention = compactionRevision, strconv.FormatInt(keep.Revisions, 10)
	} else if keep.Period > 0 {
		retention = keep.Period.String()
	}
	for flag, value := range map[string]string{
		"heartbeat-interval":        strconv.FormatInt(c.Heartbeat.Milliseconds(), 10),
		"election-timeout":          strconv.FormatInt(c.Election.Milliseconds(), 10),
		"pre-vote":                  strconv.FormatBool(c.PreVote),
		"max-learners":              strconv.Itoa(c.MaxLearners),
		"max-txn-ops":               strconv.Itoa(c.MaxTxnOps),
		"max-request-bytes":         strconv.Itoa(c.MaxRequestBytes),
		"auth-token":                token,
		"auto-compaction-mode":      mode,
		"auto-compaction-retention": retention,
	} {
		gauge.WithLabelValues(flag, value).Set(1)
	}
	if c.Archive.URL != "" {
		gauge.WithLabelValues("backup-retention", c.Archive.Retention.String()).Set(1)
	}
	return gauge
}
