package node

import (
	"net/url"

	"troupe/cmd/node/internal/config"
)

// The settings of a member. Package internal/config documents their fields.
type (
	// Config is everything a member is started with. The zero value is not usable: begin with Default.
	Config = config.Config
	// WaitingConfig holds further settings of authentication and TLS, and those of tracing.
	WaitingConfig = config.WaitingConfig
	// TLSConfig holds the TLS settings for clients or for peers.
	TLSConfig = config.TLSConfig
	// DiscoveryConfig tells a member without a WAL where to look up its initial cluster.
	DiscoveryConfig = config.DiscoveryConfig
	// LearnerConfig holds the --learner-* flags.
	LearnerConfig = config.LearnerConfig
	// BackupConfig holds the --backup-* flags.
	BackupConfig = config.BackupConfig
	// ArchiveConfig holds the flags of continuous backup.
	ArchiveConfig = config.ArchiveConfig
)

// Default is the configuration of `troupe` without any flag.
func Default() Config { return config.Default() }

// ParseCluster reads "name=url,name=url"; a name may be given several times, once for each of its URLs.
func ParseCluster(s string) (map[string][]string, error) { return config.ParseCluster(s) }

// ParseURLs reads a comma-separated list of URLs and says which one is wrong. An empty list gives nil.
func ParseURLs(s string) ([]url.URL, error) { return config.ParseURLs(s) }

// URLStrings is the inverse of ParseURLs, one string for each URL.
func URLStrings(urls []url.URL) []string { return config.URLStrings(urls) }
