package node

import (
	"net/url"

	"troupe/cmd/node/internal/config"
	"troupe/cmd/node/internal/sockets"
)

// The settings of a member. Package internal/config documents their fields.
type (
	// Config is everything a member is started with. The zero value is not usable: begin with Default.
	Config = config.Config
	// TLSConfig holds the TLS settings for clients or for peers.
	TLSConfig = config.TLSConfig
	// DiscoveryConfig holds the settings with which a member without a WAL looks up its initial cluster.
	DiscoveryConfig = config.DiscoveryConfig
	// LearnerConfig holds the --learner-* flags.
	LearnerConfig = config.LearnerConfig
	// BackupConfig holds the --backup-* flags.
	BackupConfig = config.BackupConfig
	// PortServedError means that another process listens on a client port or a peer port.
	PortServedError = sockets.PortServedError
)

// Default is the configuration of `troupe` without any flag.
func Default() Config { return config.Default() }

// ParseURLs parses a comma-separated list of URLs. Its error names the invalid URL. It returns nil for an empty list.
func ParseURLs(s string) ([]url.URL, error) { return config.ParseURLs(s) }

// URLStrings is the inverse of ParseURLs, one string for each URL.
func URLStrings(urls []url.URL) []string { return config.URLStrings(urls) }

// RetentionWarning returns a warning if --auto-compaction-retention has a value with which nothing is ever compacted,
// such as a negative number. Otherwise it returns "".
func RetentionWarning(c *Config) string { return config.RetentionWarning(c) }

// OpenURLs returns the URLs that other machines can reach, which excludes loopback addresses and Unix sockets.
func OpenURLs(urls []url.URL) []url.URL { return config.OpenURLs(urls) }
