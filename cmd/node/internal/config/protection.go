package config

import (
	"maps"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/node/internal/certs"
)

// protectionInfo publishes what protects the member's data, so that doctor and an alert can compare the members: one
// that lacks a protection leaks for the whole cluster. /metrics needs no user, so it holds no secret and no path.
//
// doctor compares the values of different releases, so they must stay as they are.
type protectionInfo struct {
	desc  *prometheus.Desc
	fixed map[string]string
	// sides are asked at each scrape, because they reload their files.
	sides []*certs.Set
}

// ProtectionInfo returns the collector of troupe_protection_info.
func ProtectionInfo(c *Config, sides ...*certs.Set) prometheus.Collector {
	onOff := map[bool]string{true: "on", false: "off"}
	fixed := map[string]string{"audit-log": onOff[c.AuditLog != ""]}
	if !ReadOnly(c.Learner) { // such a learner may be the only member that archives, or the only one that does not
		fixed["backup-url"] = onOff[c.Archive.URL != ""]
	}
	if c.Archive.URL != "" {
		recipients, _ := continuous.ParseRecipients(c.Archive.EncryptTo) // Validate reports the error
		fixed["backup-encrypt-to"] = "off"
		if len(recipients) > 0 {
			fixed["backup-encrypt-to"] = "keys " + strings.Join(continuous.KeyIDs(recipients), " ")
		}
	}
	desc := prometheus.NewDesc("troupe_protection_info",
		"1 for the state of each protection that should be equal on all members.", []string{"flag", "value"}, nil)
	return protectionInfo{desc, fixed, sides}
}

// Describe implements prometheus.Collector.
func (p protectionInfo) Describe(descs chan<- *prometheus.Desc) { descs <- p.desc }

// Collect implements prometheus.Collector.
func (p protectionInfo) Collect(metrics chan<- prometheus.Metric) {
	values := maps.Clone(p.fixed)
	for _, side := range p.sides {
		maps.Copy(values, side.Fingerprints())
	}
	for flag, value := range values {
		metrics <- prometheus.MustNewConstMetric(p.desc, prometheus.GaugeValue, 1, flag, value)
	}
}
