package doctor

import "fmt"

const (
	prefixLimit    = "troupe_store_prefix_quota_limit_bytes"
	prefixUsed     = "troupe_store_prefix_quota_used_bytes"
	prefixRefusals = "troupe_store_prefix_quota_refusals_total"
	// emptyPutBytes is what a member counts against a prefix quota for each put, in addition to the key and the value.
	emptyPutBytes = 32
)

// prefixQuotas is the part of the quota check that covers --quota-prefix-bytes.
func (j *diagnosis) prefixQuotas(scraped []*member) {
	for _, prefix := range labelValues(scraped, prefixLimit, "prefix") {
		j.prefixUse(scraped, prefix)
		groups := groupBy(scraped, func(m *member) string {
			if limit := m.metrics.find(prefixLimit, "prefix", prefix); limit != nil {
				return fmt.Sprintf("%.0f bytes", value(limit))
			}
			return "none"
		})
		if len(groups) > 1 {
			j.find(warning, nil, fmt.Sprintf("the quota of the prefix %q differs: %s", prefix, describe(groups)),
				"A member limits only its own clients. Give all members the same --quota-prefix-bytes. "+
					"In a configuration file, that needs only a reload. etcd members enforce none.")
		}
	}
}

// prefixUse reports a key prefix that is near its quota from --quota-prefix-bytes, or full. The prefix counts as full
// only if not even an empty put fits, or if a put was rejected between doctor's two samples of the metrics. The time of
// earlier rejections is unknown, so those are only a note.
func (j *diagnosis) prefixUse(scraped []*member, prefix string) {
	of := func(m metrics, name string) float64 { return value(m.find(name, "prefix", prefix)) }
	level, state, refused := warning, "is near its quota", 0.0
	groups := groupBy(scraped, func(m *member) string {
		limit, used, refusals := of(m.metrics, prefixLimit), of(m.metrics, prefixUsed), of(m.metrics, prefixRefusals)
		refused += refusals
		switch {
		case limit == 0:
			return ""
		case m.metrics.find(prefixUsed, "prefix", prefix) == nil:
			j.skip(m, fmt.Sprintf("it has not counted the prefix %q yet, and does not limit it until then", prefix))
			return ""
		case limit-used <= float64(emptyPutBytes+len(prefix)),
			m.earlier.metrics != nil && refusals > of(m.earlier.metrics, prefixRefusals):
			level, state = critical, "refuses writes"
		case 100*used < limit*float64(j.limits.quotaPercent):
			return ""
		}
		return fmt.Sprintf("%.0f of %.0f bytes used", used, limit)
	})
	if len(groups) > 0 {
		j.find(level, nil, fmt.Sprintf("the prefix %q %s: %s", prefix, state, describe(groups)),
			"History counts too. Delete keys there and compact, or raise --quota-prefix-bytes."+keepForRevert+
				" This shows what fills it:",
			j.command(groups[0].members[0], "keyspace", "--", prefix))
	}
	if refused > 0 {
		j.note(fmt.Sprintf("writes that the prefix %q has refused since the members started: %.0f", prefix, refused))
	}
}
