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
	// DiscoveryConfig tells a member without a WAL where to look up its initial cluster.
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

// ParseURLs reads a comma-separated list of URLs and says which one is wrong. An empty list gives nil.
func ParseURLs(s string) ([]url.URL, error) { return config.ParseURLs(s) }

// URLStrings is the inverse of ParseURLs, one string for each URL.
func URLStrings(urls []url.URL) []string { return config.URLStrings(urls) }

// RetentionWarning explains an --auto-compaction-retention by which nothing is ever compacted. It is "" for any other.
func RetentionWarning(c *Config) string { return config.RetentionWarning(c) }

// OpenURLs returns those that other machines can reach.
func OpenURLs(urls []url.URL) []url.URL { return config.OpenURLs(urls) }
