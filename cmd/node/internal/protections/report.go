package protections

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/rs/zerolog"

	"troupe/cmd/node/internal/revocations"
)

const (
	keysFlag      = "backup-encrypt-to"
	retentionFlag = "backup-retention"
	listFlag      = "client-crl-file"

	// missingLoggedMax limits the warnings about revocations that the member's own file lacks. Once the file lacks this
	// many, a further change of the count is not logged.
	missingLoggedMax = 20

	backupHint = "give all members with this --backup-url the same setting, and restart them one at a time; the " +
		"setting of a stopped member counts until you run `troupectl member remove NAME`"
	noKeysHint = "no member has --backup-encrypt-to, so the earlier keys stay in force and you still need their secret " +
		"key; give the members the keys again, or, to turn encryption off, a --backup-url with another " +
		"directory, bucket or prefix"
	listHint = "give this member a list with all of the CA's revocations; only a full list with a higher number takes " +
		"one back, and none from troupectl does"
)

// override describes a setting of this member that is not in effect, because the cluster's combined setting differs.
type override struct {
	flag string
	// inForce describes the value that applies instead.
	inForce string
	// members are the names of the members whose differing settings override this member's flag. It is empty for
	// revocations, and for backup keys that are still in effect although no member is configured with them.
	members []string
	// missing counts the cluster's revocations that the member's --client-crl-file lacks.
	missing int
}

// continues reports whether o, a flag that the cluster's settings override, needs no log line because the line for
// earlier covers it. That is so for the same flag if nothing has changed, or if the member's --client-crl-file already
// lacked at least missingLoggedMax of the cluster's revocations. A long revocation list arrives in about a hundred
// entries, and one line for each would flood the log.
func (o override) continues(earlier override) bool {
	sameCause := o.inForce == earlier.inForce && slices.Equal(o.members, earlier.members)
	return o.flag == earlier.flag && (sameCause || o.missing > 0 && earlier.missing >= missingLoggedMax)
}

func describeRevocations(count int, examples []string) string {
	return fmt.Sprintf("revocations that the file lacks: %d, such as the serials %s", count, strings.Join(examples, " "))
}

func describeRetention(retention time.Duration) string {
	if retention == 0 {
		return "no limit"
	}
	return retention.String()
}

// report holds the problems that the actor's metrics show. It is immutable.
type report struct {
	overrides []override
	// unsigned and tooLong count the revocations that are not shared with the other members, because no trusted CA has
	// signed their list or because the list is too long. They are copied from certs.OwnLists.
	unsigned, tooLong int
}

// logChanges logs each problem when it begins or changes, and when it ends.
func (r *report) logChanges(before *report, log *zerolog.Logger) {
	for _, o := range r.overrides {
		if slices.ContainsFunc(before.overrides, o.continues) {
			continue
		}
		line := log.Warn().Str("flag", o.flag).Str("in-force", o.inForce)
		switch {
		case o.flag == listFlag:
			line.Str("hint", listHint)
		case len(o.members) == 0:
			line.Str("hint", noKeysHint)
		default:
			line.Strs("members-that-differ", o.members).Str("hint", backupHint)
		}
		line.Msg("a setting of this member is overridden by the cluster's")
	}
	for _, o := range before.overrides {
		if !slices.ContainsFunc(r.overrides, func(now override) bool { return now.flag == o.flag }) {
			log.Info().Str("flag", o.flag).Msg("a setting of this member is no longer overridden")
		}
	}
	warn := func(count, earlier int, hint string) {
		if count > 0 && count != earlier {
			log.Warn().Str("flag", listFlag).Int("revoked", count).Str("hint", hint).
				Msg("a revocation list is not shared with the other members; each of them needs the file")
		}
	}
	warn(r.unsigned, before.unsigned, "no CA in --trusted-ca-file has signed the list; add its CA to that file")
	warn(r.tooLong, before.tooLong,
		fmt.Sprintf("the list has more than %d entries; drop those of expired certificates", revocations.ListMax))
}

// collector returns the metrics collector for the latest report. It exports time series only while there is a problem.
func collector(latest *atomic.Pointer[report]) prometheus.Collector {
	return reportCollector{
		latest: latest,
		overridden: prometheus.NewDesc("troupe_setting_overridden",
			"1 for each flag whose value on this member is not in force, with the members whose value differs.",
			[]string{"flag", "members"}, nil),
		unshared: prometheus.NewDesc("troupe_tls_unshared_revocations",
			"Entries of --client-crl-file that apply only on this member, by the reason.", []string{"reason"}, nil),
	}
}

type reportCollector struct {
	latest               *atomic.Pointer[report]
	overridden, unshared *prometheus.Desc
}

// Describe implements prometheus.Collector.
func (c reportCollector) Describe(to chan<- *prometheus.Desc) {
	to <- c.overridden
	to <- c.unshared
}

// Collect implements prometheus.Collector.
func (c reportCollector) Collect(to chan<- prometheus.Metric) {
	r := c.latest.Load()
	for _, o := range r.overrides {
		to <- prometheus.MustNewConstMetric(c.overridden, prometheus.GaugeValue, 1, o.flag, strings.Join(o.members, ", "))
	}
	for reason, count := range map[string]int{"unsigned": r.unsigned, "too-long": r.tooLong} {
		if count > 0 {
			to <- prometheus.MustNewConstMetric(c.unshared, prometheus.GaugeValue, float64(count), reason)
		}
	}
}
