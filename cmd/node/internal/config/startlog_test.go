package config

import (
	"strings"
	"testing"
	"time"
)

func TestDangers_EachIsNamedAndNothingElse(t *testing.T) {
	standard := Default()
	if got := standard.dangers(); len(got) > 0 {
		t.Errorf("the defaults are called dangerous: %q", got)
	}
	for name, c := range map[string]struct {
		change func(*Config)
		want   []string
	}{
		"no fsync":      {func(c *Config) { c.UnsafeNoFsync = true }, []string{"--unsafe-no-fsync"}},
		"forced":        {func(c *Config) { c.ForceNewCluster = true }, []string{"--force-new-cluster"}},
		"large request": {func(c *Config) { c.MaxRequestBytes = 11 << 20 }, []string{"--max-request-bytes"}},
		"no quota":      {func(c *Config) { c.QuotaBytes = -1 }, []string{"--quota-backend-bytes is negative"}},
		"all segments":  {func(c *Config) { c.MaxWALs = 0 }, []string{"--max-wals"}},
		"six months":    {func(c *Config) { c.Archive.Retention = 6 * time.Minute }, []string{"m means minutes"}},
		"lazy file":     {func(c *Config) { c.BatchInterval = time.Minute }, []string{"--backend-batch-interval"}},
		"open to all": {func(c *Config) {
			c.ListenClientURLs = MustURLs("http://0.0.0.0:2379,http://127.0.0.1:2379")
			c.AdvertiseClientURLs = MustURLs("http://10.0.0.1:2379")
		}, []string{"require no client certificate"}},
		"open, told as local": {func(c *Config) { c.ListenClientURLs = MustURLs("http://10.0.0.1:2379") },
			[]string{"require no client certificate", "addresses of this machine only"}},
		"told as every address": {func(c *Config) { c.AdvertiseClientURLs = MustURLs("http://[::]:2379") },
			[]string{"means every address"}},
		"open debug pages": {func(c *Config) { c.ListenDebugURLs = MustURLs("http://0.0.0.0:1") },
			[]string{"--debug-listen-urls"}},
		"no host": {func(c *Config) { c.ListenMetricsURLs = MustURLs("http://:2381") },
			[]string{"--listen-metrics-urls http://:2381 has no host and binds every interface"}},
		"no port": {func(c *Config) { c.ListenClientURLs = MustURLs("http://127.0.0.1:") }, []string{"has no port"}},
		"advertised without a host": {func(c *Config) {
			c.AdvertiseClientURLs, c.AdvertisePeerURLs = MustURLs("http://:2379"), MustURLs("http://:2380")
		}, []string{"--advertise-client-urls", "--initial-advertise-peer-urls"}},
		"mutual TLS": {func(c *Config) {
			c.ListenPeerURLs, c.PeerTLS = MustURLs("https://10.0.0.1:1"), TLSConfig{CertFile: "c", TrustedCAFile: "ca"}
		}, nil},
		"certificates beside http": {func(c *Config) {
			c.ListenPeerURLs, c.PeerTLS = MustURLs("http://10.0.0.1:1"), TLSConfig{CertFile: "c", TrustedCAFile: "ca"}
		}, []string{"may act as a member", "do not apply to the peer URL"}},
		"a socket file": {func(c *Config) { c.ListenClientURLs = MustURLs("unix://localhost:1") }, nil},
	} {
		cfg := Default()
		c.change(&cfg)
		got := cfg.dangers()
		if len(got) != len(c.want) {
			t.Errorf("%s: %d warnings %q, want %q", name, len(got), got, c.want)
			continue
		}
		for i := range got {
			if !strings.Contains(got[i], c.want[i]) {
				t.Errorf("%s: %q, want %q", name, got[i], c.want[i])
			}
		}
	}
}
