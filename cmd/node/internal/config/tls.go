package config

import (
	"crypto/tls"
	"errors"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"

	"github.com/rs/zerolog"

	"troupe/cmd/internal/fatal"
	"troupe/cmd/node/internal/certs"
	"troupe/proto"
	"troupe/proto/urltext"
)

// TLSConfig holds the TLS settings for clients or for peers. They apply to URLs with the scheme https or unixs. All
// files are reloaded when they change.
type TLSConfig certs.Flags

// TLSSides returns the TLS configuration for clients and for peers.
func TLSSides(c *Config) (client, peer certs.Config) {
	side := func(side certs.Side, flags TLSConfig, listen, advertise []url.URL) certs.Config {
		return certs.Config{
			Side: side, Flags: certs.Flags(flags), Listen: listen, Advertise: advertise,
			MinVersion: c.TLSMinVersion, MaxVersion: c.TLSMaxVersion, CipherSuites: c.CipherSuites,
			AutoDir: filepath.Join(DataDir(c), "fixtures", string(side)), AutoYears: c.SelfSignedCertValidity,
			Resolver: net.DefaultResolver,
		}
	}
	// It is common to serve metrics without TLS while clients use TLS. So plaintext metrics URLs are left out here, and
	// cause no warning.
	metrics := slices.DeleteFunc(slices.Clone(c.ListenMetricsURLs), func(u url.URL) bool { return !certs.IsTLS(u) })
	clientURLs := slices.Concat(c.ListenClientURLs, c.ListenClientHTTPURLs, c.ListenDebugURLs, metrics)
	client = side(certs.Client, c.ClientTLS, clientURLs, c.AdvertiseClientURLs)
	client.Metrics, client.Debug = metrics, c.ListenDebugURLs
	return client, side(certs.Peer, c.PeerTLS, c.ListenPeerURLs, c.AdvertisePeerURLs)
}

func (c *Config) validateTLS() error {
	client, peer := TLSSides(c)
	return errors.Join(client.Check(), client.Validate(), peer.Validate())
}

// WarnOfStoredPeerURLs warns if a peer URL in this member's membership entry has a scheme (with or without TLS) that
// the member does not serve on that port. Peers dial these stored URLs, and after the first start the flags do not
// change them.
func WarnOfStoredPeerURLs(c *Config, log zerolog.Logger, self proto.Member) {
	_, peer := TLSSides(c)
	for _, stored := range self.PeerURLs {
		if u, err := urltext.Parse(stored); err == nil && peer.WrongScheme(*u) {
			log.Warn().Str("url", stored).Stringer("local-member-id", self.ID).
				Msg("the member's stored peer URL has a port that is served only with the other scheme, so peers cannot " +
					"connect; change it with `troupectl member update ID --peer-urls=URLS`, which needs a quorum, or change " +
					"--listen-peer-urls")
		}
	}
}

// MarkTLS takes an error from loading the TLS settings, and marks it with fatal.Mark if etcd would log the same
// settings at level fatal. troupe rejects more TLS settings than etcd does, so MarkTLS repeats etcd's own checks to
// find out.
func MarkTLS(c *Config, err error) error {
	if err == nil {
		return nil
	}
	etcds := *c
	etcds.ListenDebugURLs = nil
	client, peer := TLSSides(&etcds)
	versions := certs.Protocol{MinVersion: c.TLSMinVersion, MaxVersion: c.TLSMaxVersion}
	if versions.Check() != nil || c.TLSMinVersion == "TLS1.3" && len(c.CipherSuites) > 0 {
		return err // etcd rejects these settings earlier, and logs only a warning
	}
	if client.Check() != nil || lacksFiles(client) || lacksFiles(peer) {
		return fatal.Mark(err)
	}
	return err
}

// lacksFiles reports whether the TLS settings for clients or for peers lack a usable certificate, key or CA file that
// etcd would load at its start.
func lacksFiles(side certs.Config) bool {
	switch {
	case !slices.ContainsFunc(side.Listen, certs.IsTLS):
		_, err := tls.LoadX509KeyPair(side.CertFile, side.KeyFile)
		// Even without a TLS listener, etcd loads the peer certificate in order to dial other members.
		return side.Side == certs.Peer && side.CertFile != "" && err != nil
	case side.AutoTLS && side.CertFile == "":
		return side.AutoYears == 0
	}
	if _, err := os.ReadFile(side.TrustedCAFile); side.TrustedCAFile != "" && err != nil {
		return true
	}
	_, err := tls.LoadX509KeyPair(side.CertFile, side.KeyFile)
	return err != nil
}
