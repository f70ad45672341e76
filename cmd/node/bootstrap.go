package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/rs/zerolog"

	"troupe/cmd/internal/fatal"
	"troupe/cmd/node/internal/bootstrap"
	"troupe/cmd/node/internal/discovery"
	"troupe/raftactor"
	"troupe/raftactor/transport/peerapi"
)

// How often and how long a first start retries when peers or DNS records are not there yet.
const (
	bootstrapRetryInterval = 250 * time.Millisecond
	bootstrapRetryTimeout  = 30 * time.Second
)

// plan determines the identity and the cluster of a member that has no WAL. It writes nothing to disk.
func (c *Config) plan(ctx context.Context, peers *peerapi.Client, log zerolog.Logger) (bootstrap.Plan, error) {
	if err := c.validateNewLearner(); err != nil {
		return bootstrap.Plan{}, err
	}
	cfg := &bootstrap.Config{
		Name:              c.Name,
		AdvertisePeerURLs: URLStrings(c.AdvertisePeerURLs),
		Token:             c.InitialClusterToken,
		Version:           CompatibleVersion,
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
		cfg.Cluster, err = bootstrap.LookupSRV(ctx, cfg, d.SRVDomain, d.SRVName)
	case len(d.Endpoints) > 0:
		cfg.Token = d.Token
		cfg.Cluster, err = c.discoverCluster(ctx, log)
	default:
		cfg.Cluster, err = c.staticCluster()
	}
	if err != nil {
		return bootstrap.Plan{}, fatal.Mark(err)
	}
	if c.Discovery.enabled() {
		log.Info().Interface("members", cfg.Cluster).Msg("discovered the initial cluster")
	}
	if c.InitialClusterState == "existing" {
		return bootstrap.Join(ctx, cfg)
	}
	return bootstrap.NewCluster(ctx, cfg)
}

// staticCluster returns the peer URLs in InitialCluster by member name.
func (c *Config) staticCluster() (map[string][]string, error) {
	if err := c.checkName(); err != nil {
		return nil, err
	}
	return ParseCluster(c.InitialCluster)
}

// discoverCluster returns the peer URLs by member name, from the v3 discovery service. The member is checked before
// it registers, because a registration takes a slot for good.
func (c *Config) discoverCluster(ctx context.Context, log zerolog.Logger) (map[string][]string, error) {
	switch {
	case c.InitialClusterState == "existing":
		return nil, errors.New("discovery URL should not be set when joining existing initial cluster: replace " +
			"--discovery-endpoints and --discovery-token with the --initial-cluster that `troupectl member add` prints")
	case len(c.AdvertisePeerURLs) == 0:
		return nil, errors.New("discovery needs --initial-advertise-peer-urls")
	case strings.ContainsAny(c.Name, "=,"):
		return nil, fmt.Errorf("--name=%q must not contain an equals sign or a comma", c.Name)
	}
	spec, err := c.Discovery.clientSpec()
	if err != nil {
		return nil, err
	}
	urls, token := URLStrings(c.AdvertisePeerURLs), c.Discovery.Token
	found := Config{Name: c.Name}
	found.InitialCluster, err = discovery.Discover(ctx, &discovery.Config{
		Client: spec, Token: token, Member: raftactor.NewMemberID(urls, token), Name: c.Name, PeerURLs: urls, Logger: log,
	})
	if err != nil {
		return nil, fmt.Errorf("discovery failed: %w", err)
	}
	cluster, err := found.staticCluster()
	if err != nil {
		return nil, fmt.Errorf("discovery failed: invalid registration under --discovery-token=%s: %w", token, err)
	}
	return cluster, nil
}
