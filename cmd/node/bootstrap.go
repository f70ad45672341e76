package node

import (
	"context"
	"net"
	"time"

	"github.com/rs/zerolog"

	"troupe/cmd/node/internal/bootstrap"
	"troupe/raftactor/transport/peerapi"
)

// How often and how long a first start retries when peers or DNS records are not there yet.
const (
	bootstrapRetryInterval = 250 * time.Millisecond
	bootstrapRetryTimeout  = 30 * time.Second
)

// plan determines the identity and the cluster of a member that has no WAL. It writes nothing to disk.
func (c *Config) plan(ctx context.Context, peers *peerapi.Client, log zerolog.Logger) (bootstrap.Plan, error) {
	if err := c.checkName(); err != nil {
		return bootstrap.Plan{}, err
	}
	cluster, err := ParseCluster(c.InitialCluster)
	if err != nil {
		return bootstrap.Plan{}, err
	}
	cfg := &bootstrap.Config{
		Name:              c.Name,
		AdvertisePeerURLs: URLStrings(c.AdvertisePeerURLs),
		Cluster:           cluster,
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
	if c.InitialClusterState == "existing" {
		return bootstrap.Join(ctx, cfg)
	}
	return bootstrap.NewCluster(ctx, cfg)
}
