// Package bootstrap determines the member ID, cluster ID and peers of a member that has no WAL. Members of a new
// cluster compute the IDs from the initial cluster; a member that joins a running cluster gets them from its peers.
// The package writes nothing to disk, so a refused start can be repeated with other flags.
package bootstrap

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/rs/zerolog"

	"troupe/actors"
	"troupe/cmd/internal/peerurl"
	"troupe/cmd/internal/shellword"
	"troupe/cmd/node/autobootstrap"
	"troupe/cmd/node/internal/config"
	"troupe/cmd/node/internal/peers"
	"troupe/proto"
)

// Plan is the identity with which a member creates its WAL. If Joining is true, the cluster is already running. Members
// is then used only to give the transport the peers' addresses: the raft log starts empty, and the membership arrives
// from the leader.
type Plan = autobootstrap.Plan

// Config describes the local member and the cluster it expects.
type Config struct {
	Name              string
	AdvertisePeerURLs []string
	// Cluster maps member names to peer URLs. It must contain Name.
	Cluster map[string][]string
	// Token is hashed into the IDs of a new cluster.
	Token string
	// Version is the etcd version that the local member is compatible with.
	Version     string
	MaxLearners int

	// RequestTimeout limits one request to a peer.
	RequestTimeout time.Duration
	// A step that may succeed later is repeated every RetryInterval until RetryTimeout has passed.
	RetryInterval, RetryTimeout time.Duration

	Peers    peers.Surveyed
	Resolver peerurl.Resolver
	Logger   zerolog.Logger
}

func (c *Config) names() []string { return slices.Sorted(maps.Keys(c.Cluster)) }

// retry calls attempt until attempt succeeds, attempt reports that its error is final, or RetryTimeout has passed. It
// returns the error of the last attempt, or ctx.Err() if ctx ends first. It logs message whenever the error differs
// from the previous one.
func (c *Config) retry(ctx context.Context, message string, attempt func() (final bool, err error)) error {
	deadline := time.Now().Add(c.RetryTimeout)
	logged := ""
	for {
		final, err := attempt()
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err == nil || final || !time.Now().Before(deadline) {
			return err
		}
		if err.Error() != logged {
			logged = err.Error()
			c.Logger.Warn().Err(err).Stringer("time-left", time.Until(deadline).Round(time.Second)).Msg(message)
		}
		if actors.Pause(ctx, c.RetryInterval) != nil {
			return ctx.Err()
		}
	}
}

// DataLost returns the error for a member that has run before, but has no WAL. Such a member must not start with its
// old ID. It may have voted and acknowledged entries, and raft is safe only if a member remembers both.
func DataLost(id proto.MemberID, name string, peerURLs []string) error {
	return fmt.Errorf("member %s has already been bootstrapped, but its WAL is missing: check --data-dir and --wal-dir; "+
		"if the data is lost, run `troupectl member remove %s` and `troupectl member add %s --learner --peer-urls=%s`, "+
		"start with an empty data directory and --initial-cluster-state=existing, and run `troupectl member promote ID`. %s",
		id, id, shellword.Quote(name), shellword.Quote(strings.Join(peerURLs, ",")), config.WithoutQuorum)
}
