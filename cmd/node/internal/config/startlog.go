package config

import (
	"net"
	"net/url"
	"runtime"
	"slices"
	"time"

	"github.com/rs/zerolog"

	"troupe/cmd/internal/buildinfo"
	"troupe/cmd/node/internal/certs"
)

// A member logs a warning at its start if a flag exceeds one of these values. Where etcd has such a threshold, the
// value is the same.
const (
	requestBytesRecommended = 10 << 20
	// batchIntervalRecommended is the highest --backend-batch-interval that causes no warning. With a longer interval, the
	// database file lags so far behind the WAL that a start after a crash takes long to catch up.
	batchIntervalRecommended = 10 * time.Second
)

// LogConfiguration logs the settings in one line, with the names of the flags as keys. It then logs a warning for each
// dangerous setting.
func LogConfiguration(log zerolog.Logger, c *Config) {
	log.Info().Str("troupe-version", buildinfo.Number).Str("etcd-version", buildinfo.Compatible).Str("go-version",
		runtime.Version()).
		Int("processors", runtime.NumCPU()).
		Str("name", c.Name).Str("data-dir", DataDir(c)).Str("wal-dir", WalDirOf(c)).
		Strs("listen-client-urls", URLStrings(c.ListenClientURLs)).
		Strs("listen-client-http-urls", URLStrings(c.ListenClientHTTPURLs)).
		Strs("listen-peer-urls", URLStrings(c.ListenPeerURLs)).
		Strs("listen-metrics-urls", URLStrings(c.ListenMetricsURLs)).
		Strs("debug-listen-urls", URLStrings(c.ListenDebugURLs)).
		Strs("advertise-client-urls", URLStrings(c.AdvertiseClientURLs)).
		Strs("initial-advertise-peer-urls", URLStrings(c.AdvertisePeerURLs)).
		Str("initial-cluster", c.InitialCluster).Str("initial-cluster-state", c.InitialClusterState).
		Str("initial-cluster-token", c.InitialClusterToken).
		Uint64("snapshot-count", c.SnapshotCount).Uint64("snapshot-catchup-entries", c.CatchUpEntries).
		Int64("heartbeat-interval-ms", c.Heartbeat.Milliseconds()).Int64("election-timeout-ms", c.Election.Milliseconds()).
		Int64("quota-backend-bytes", Quota(c)).Int("max-request-bytes", c.MaxRequestBytes).
		Str("auto-compaction-mode", c.AutoCompactionMode).Str("auto-compaction-retention", c.AutoCompactionRetention).
		Int("max-txn-ops", c.MaxTxnOps).Bool("unsafe-no-fsync", c.UnsafeNoFsync).
		Msg("starting a member")
	if warning := RetentionWarning(c); warning != "" {
		log.Warn().Msg(warning)
	}
	for _, danger := range c.dangers() {
		log.Warn().Msg(danger)
	}
}

// dangers returns warnings about settings that are valid but rarely intended. Each warning states the consequence.
func (c *Config) dangers() []string {
	var all []string
	when := func(condition bool, text string) {
		if condition {
			all = append(all, text)
		}
	}
	when(c.UnsafeNoFsync, "--unsafe-no-fsync: a crash of the machine loses acknowledged writes")
	when(c.ForceNewCluster, "--force-new-cluster: other members of this cluster are removed without their consent, and "+
		"what they alone have is lost; leave it out once the member has started")
	when(c.MaxRequestBytes > requestBytesRecommended, "--max-request-bytes is above what is recommended, 10 MiB: each "+
		"request is held in memory several times, and delays heartbeats while it is sent")
	when(c.MaxRequestBytes > RequestBytes(c), "--max-request-bytes is above 511 MiB: larger requests are refused all "+
		"the same, because members could not send them to each other")
	when(c.BcryptCost != 0 && c.BcryptCost != BcryptCost(c),
		"--bcrypt-cost is not between 4 and 31: passwords are hashed at cost 10")
	when(c.QuotaBytes < 0, "--quota-backend-bytes is negative: nothing but the disk bounds the database")
	when(c.hasOversizedPrefixQuota(), "--quota-prefix-bytes has a size that is not below --quota-backend-bytes: that "+
		"prefix can still raise the NOSPACE alarm for everybody")
	when(c.Archive.Retention > 0 && c.Archive.Retention < time.Hour, "--backup-retention is less than an hour, and "+
		"older history is deleted: m means minutes; for a month, write 30d")
	when(c.MaxWALs == 0, "--max-wals is 0: segments of the log are never deleted and fill the disk in time")
	when(c.BatchInterval > batchIntervalRecommended, "--backend-batch-interval is long: a start after a crash applies "+
		"again what the file lacks, and what it lacks is held in memory")
	open := anyURL(c.ListenClientURLs, isOpen)
	client, peer := TLSSides(c)
	when(anyURL(slices.Concat(c.ListenClientURLs, c.ListenClientHTTPURLs), unprotected(client.Flags)),
		"client URLs are open to other machines and require no client certificate: whoever reaches them may read and "+
			"change everything unless authentication is enabled; use https with --trusted-ca-file, "+
			"or keep them on a private network")
	when(anyURL(c.ListenPeerURLs, unprotected(peer.Enforced())),
		"peer URLs are open to other machines and require no client certificate: whoever reaches them may act as a "+
			"member; use https with --peer-trusted-ca-file, or keep them on a private network")
	when(anyURL(c.ListenDebugURLs, unprotected(client.Flags)),
		"--debug-listen-urls is open to other machines and shows keys: keep it private")
	when(anyURL(c.AdvertiseClientURLs, isUnspecified), "--advertise-client-urls tells clients an address that means "+
		"every address, such as 0.0.0.0: on another machine it leads nowhere; give one that clients can reach")
	when(anyURL(c.AdvertisePeerURLs, isUnspecified), "--initial-advertise-peer-urls has no host, or one such as 0.0.0.0: "+
		"members on other machines cannot reach it")
	when(open && !anyURL(c.AdvertiseClientURLs, isOpen), "client URLs are open to other machines, but "+
		"--advertise-client-urls tells clients addresses of this machine only: clients that ask for the members' "+
		"addresses will not reach it from elsewhere")
	return slices.Concat(all, c.incompleteURLs(), client.Warnings(), peer.Warnings(), c.idleSettings())
}

// unprotected returns a test for URLs that other machines can use without a certificate.
func unprotected(flags certs.Flags) func(url.URL) bool {
	return func(u url.URL) bool { return isOpen(u) && (!certs.IsTLS(u) || !flags.VerifiesClients()) }
}

func anyURL(urls []url.URL, is func(url.URL) bool) bool { return slices.ContainsFunc(urls, is) }

// isOpen reports whether other machines can reach the URL, which is so unless it is a Unix socket or a loopback
// address.
func isOpen(u url.URL) bool {
	if IsUnix(u) || u.Hostname() == "localhost" {
		return false
	}
	ip := net.ParseIP(u.Hostname())
	return ip == nil || !ip.IsLoopback()
}

// isUnspecified reports whether the URL has a wildcard address, such as 0.0.0.0 or an empty host. A server can listen
// on such an address, but other machines cannot dial it.
func isUnspecified(u url.URL) bool {
	ip := net.ParseIP(u.Hostname())
	return ip.IsUnspecified() || u.Hostname() == "" && !IsUnix(u)
}
