package node

import (
	"cmp"
	"net"
	"net/url"
	"path/filepath"
	"slices"

	"github.com/rs/zerolog"

	"troupe/cmd/node/internal/certs"
	"troupe/proto"
	"troupe/raftactor"
)

// TLSConfig holds the TLS settings for clients or for peers. They apply to URLs with the scheme https or unixs. All
// files are reloaded when they change.
type TLSConfig struct {
	// CertFile and KeyFile are the certificate chain and the private key that listeners present, in PEM.
	CertFile, KeyFile string
	// ClientCertFile and ClientKeyFile replace them when dialing. Only peers are dialed.
	ClientCertFile, ClientKeyFile string
	// TrustedCAFile verifies the other end and implies ClientCertAuth. CRLFile lists revoked certificates.
	TrustedCAFile, CRLFile string
	// ClientCertAuth requires a certificate of callers. Without TrustedCAFile, the system's CAs verify it.
	ClientCertAuth bool
	// AllowedCNs or AllowedHostnames, if not empty, admit only certificates with one of these names.
	AllowedCNs, AllowedHostnames []string
	// SkipClientSANVerification admits callers of the peer or metrics port from addresses their certificate lacks.
	SkipClientSANVerification bool
	// AutoTLS creates a self-signed certificate if CertFile is empty. Peers are not verified then.
	AutoTLS bool
}

// tlsSides returns the TLS configuration for clients and for peers.
func (c *Config) tlsSides() (client, peer certs.Config) {
	side := func(side certs.Side, flags TLSConfig, listen, advertise []url.URL) certs.Config {
		return certs.Config{
			Side: side, Flags: certs.Flags(flags), Listen: listen, Advertise: advertise,
			Protocol: certs.Protocol{MinVersion: c.TLSMinVersion, MaxVersion: c.TLSMaxVersion, CipherSuites: c.CipherSuites},
			AutoDir:  filepath.Join(c.dataDir(), "fixtures", string(side)), AutoYears: c.Waiting.SelfSignedCertValidity,
			Resolver: net.DefaultResolver,
		}
	}
	// Plain metrics URLs beside TLS for clients are usual and deserve no warning.
	metrics := slices.DeleteFunc(slices.Clone(c.ListenMetricsURLs), func(u url.URL) bool { return !certs.IsTLS(u) })
	clientURLs := slices.Concat(c.ListenClientURLs, c.ListenClientHTTPURLs, c.ListenDebugURLs, metrics)
	return side(certs.Client, c.ClientTLS, clientURLs, c.AdvertiseClientURLs),
		side(certs.Peer, c.PeerTLS, c.ListenPeerURLs, c.AdvertisePeerURLs)
}

func (c *Config) validateTLS() error {
	client, peer := c.tlsSides()
	return cmp.Or(client.Check(), client.Validate(), peer.Validate())
}

// warnOfStoredPeerURLs checks the URLs that peers dial. After the first start, the flags no longer change them.
func (c *Config) warnOfStoredPeerURLs(log zerolog.Logger, self proto.Member) {
	_, peer := c.tlsSides()
	for _, stored := range self.PeerURLs {
		if u, err := url.Parse(stored); err == nil && peer.WrongScheme(*u) {
			log.Warn().Str("url", stored).Stringer("local-member-id", self.ID).
				Msg("the member's stored peer URL has a port that is served only with the other scheme, so peers cannot " +
					"connect; change it with `troupectl member update`, or change --listen-peer-urls")
		}
	}
}

// tlsSets is the loaded TLS material of a member.
type tlsSets struct{ client, peer *certs.Set }

func loadTLS(cfg *Config, seams Seams) (sets tlsSets, err error) {
	client, peer := cfg.tlsSides()
	if cfg.Discovery.SRVDomain != "" && peer.TrustedCAFile == "" {
		// A forged SRV record could name any host with a publicly trusted certificate. As in etcd, a member that takes its
		// peers from DNS therefore makes them prove the domain.
		restart, err := raftactor.LogExists(seams.Disk, walDirOf(cfg))
		if err != nil {
			return sets, err
		}
		if !restart {
			peer.ServerName = cfg.Discovery.SRVDomain
		}
	}
	monitor, err := certs.NewMonitor(seams.Log, seams.Registry)
	if err != nil {
		return sets, err
	}
	if sets.client, err = certs.Load(client, monitor); err != nil {
		return sets, err
	}
	sets.peer, err = certs.Load(peer, monitor)
	return sets, err
}
