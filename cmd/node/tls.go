package node

import (
	"time"

	"troupe/cmd/node/internal/certs"
	"troupe/cmd/node/internal/config"
	"troupe/raftactor"
)

// tlsSets is the loaded TLS material of a member.
type tlsSets struct{ client, peer *certs.Set }

func (s tlsSets) reload() {
	s.client.Poll(time.Now())
	s.peer.Poll(time.Now())
}

func loadTLS(cfg *Config, seams Seams) (sets tlsSets, err error) {
	client, peer := config.TLSSides(cfg)
	if cfg.Discovery.SRVDomain != "" && peer.TrustedCAFile == "" {
		// A forged SRV record could name any host that has a publicly trusted certificate. So, as in etcd, a new member that
		// finds its peers through DNS, and has no --peer-trusted-ca-file, requires their certificates to be valid for the
		// discovery domain.
		restart, err := raftactor.LogExists(seams.Disk, config.WalDirOf(cfg))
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
	if sets.peer, err = certs.Load(peer, monitor); err != nil {
		return sets, err
	}
	if seams.TLSLoaded != nil {
		seams.TLSLoaded(sets.reload)
	}
	return sets, seams.Registry.Register(config.ProtectionInfo(cfg, sets.client, sets.peer))
}
