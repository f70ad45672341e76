package config

import (
	"maps"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/node/internal/certs"
)

// protectionInfo is a metrics collector that publishes the state of the settings that protect the member's data, such
// as TLS, the audit log and backup encryption. `troupectl doctor` and an alert compare these values between members,
// because a single unprotected member exposes the data of the whole cluster.
//
// /metrics requires no authentication, so the values must contain no secret and no path. Their format must not change,
// because doctor compares members that run different releases.
type protectionInfo struct {
	desc  *prometheus.Desc
	fixed map[string]string
	// sides are the TLS settings for clients and for peers. Collect reads them at each scrape, because their files can be
	// reloaded.
	sides []*certs.Set
}

// ProtectionInfo returns the collector of troupe_protection_info.
func ProtectionInfo(c *Config, sides ...*certs.Set) prometheus.Collector {
	onOff := map[bool]string{true: "on", false: "off"}
	fixed := map[string]string{"audit-log": onOff[c.AuditLog != ""]}
	// A read-only learner is left out of the comparison of --backup-url. It may deliberately be the only member with a
	// continuous backup, or the only member without one.
	if !ReadOnly(c.Learner) {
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
