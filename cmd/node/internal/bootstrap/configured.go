package bootstrap

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/rs/zerolog"

	"troupe/cmd/internal/buildinfo"
	"troupe/cmd/internal/fatal"
	"troupe/cmd/node/internal/config"
	"troupe/cmd/node/internal/discovery"
	"troupe/raftactor"
	"troupe/raftactor/transport/peerapi"
)

// How often and how long a first start retries when peers or DNS records are not there yet.
const (
	bootstrapRetryInterval = 250 * time.Millisecond
	bootstrapRetryTimeout  = 30 * time.Second
)

// For determines the identity and the cluster of a member that has no WAL. It writes nothing to disk.
func For(ctx context.Context, c *config.Config, peers *peerapi.Client, log zerolog.Logger) (Plan, error) {
	if err := config.ValidateNewLearner(c); err != nil {
		return Plan{}, err
	}
	cfg := &Config{
		Name:              c.Name,
		AdvertisePeerURLs: config.URLStrings(c.AdvertisePeerURLs),
		Token:             c.InitialClusterToken,
		Version:           buildinfo.Compatible,
		MaxLearners:       c.MaxLearners,
		RequestTimeout:    2*time.Second + c.Election,
		RetryInterval:     bootstrapRetryInterval,
		RetryTimeout:      bootstrapRetryTimeout,
		Peers:             peers,
		Resolver:          net.DefaultResolver,
		Logger:            log,
	}
	var err error
	switch d := &c.Discovery; {
	case d.SRVDomain != "":
		cfg.Cluster, err = LookupSRV(ctx, cfg, d.SRVDomain, d.SRVName)
	case len(d.Endpoints) > 0:
		cfg.Token = d.Token
		cfg.Cluster, err = discoverCluster(ctx, c, log)
	default:
		cfg.Cluster, err = config.InitialMembers(c)
	}
	if err != nil {
		return Plan{}, fatal.Mark(err)
	}
	if config.Enabled(&c.Discovery) {
		log.Info().Interface("members", cfg.Cluster).Msg("discovered the initial cluster")
	}
	if c.InitialClusterState == "existing" {
		return Join(ctx, cfg)
	}
	return NewCluster(ctx, cfg)
}

// discoverCluster gets the initial cluster from the v3 discovery service, as a map from member names to peer URLs. It
// validates this member's flags before it registers the member, because a registration permanently takes one of the
// cluster's slots in the service.
func discoverCluster(ctx context.Context, c *config.Config, log zerolog.Logger) (map[string][]string, error) {
	switch {
	case c.InitialClusterState == "existing":
		return nil, errors.New("discovery URL should not be set when joining existing initial cluster: replace " +
			"--discovery-endpoints and --discovery-token with the --initial-cluster that `member add` has printed")
	case len(c.AdvertisePeerURLs) == 0:
		return nil, errors.New("discovery needs --initial-advertise-peer-urls")
	case strings.ContainsAny(c.Name, "=,"):
		return nil, fmt.Errorf("--name=%q must not contain an equals sign or a comma", c.Name)
	}
	spec, err := config.ClientSpec(&c.Discovery)
	if err != nil {
		return nil, err
	}
	urls, token := config.URLStrings(c.AdvertisePeerURLs), c.Discovery.Token
	found := config.Config{Name: c.Name}
	found.InitialCluster, err = discovery.Discover(ctx, &discovery.Config{
		Client: spec, Token: token, Member: raftactor.NewMemberID(urls, token), Name: c.Name, PeerURLs: urls, Logger: log,
	})
	if err != nil {
		return nil, fmt.Errorf("discovery failed: %w", err)
	}
	cluster, err := config.InitialMembers(&found)
	if err != nil {
		return nil, fmt.Errorf("discovery failed: invalid registration under --discovery-token=%s: %w", token, err)
	}
	return cluster, nil
}
