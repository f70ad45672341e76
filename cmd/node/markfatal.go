package node

import (
	"context"
	"crypto/tls"
	"errors"
	"os"
	"slices"
	"sync"
	"time"

	"troupe/cmd/internal/fatal"
	"troupe/cmd/node/internal/certs"
	"troupe/cmd/node/internal/hashcheck"
	"troupe/proto"
	"troupe/raftactor"
)

// The functions of this file mark an error if etcd logs the same situation at level fatal. See package fatal.

// markTLS marks an error of the TLS settings. troupe checks more than etcd, so it repeats etcd's checks.
func (c *Config) markTLS(err error) error {
	if err == nil {
		return nil
	}
	etcds := *c
	etcds.ListenDebugURLs = nil
	client, peer := etcds.tlsSides()
	versions := certs.Protocol{MinVersion: c.TLSMinVersion, MaxVersion: c.TLSMaxVersion}
	if versions.Check() != nil || c.TLSMinVersion == "TLS1.3" && len(c.CipherSuites) > 0 {
		return err // etcd stops earlier, with a warning
	}
	if client.Check() != nil || lacksFiles(client) || lacksFiles(peer) {
		return fatal.Mark(err)
	}
	return err
}

// lacksFiles reports whether a side lacks a file that etcd loads at its start.
func lacksFiles(side certs.Config) bool {
	switch {
	case !slices.ContainsFunc(side.Listen, certs.IsTLS):
		_, err := tls.LoadX509KeyPair(side.CertFile, side.KeyFile)
		return side.Side == certs.Peer && side.CertFile != "" && err != nil // it is needed for dialing
	case side.AutoTLS && side.CertFile == "":
		return side.AutoYears == 0
	}
	if _, err := os.ReadFile(side.TrustedCAFile); side.TrustedCAFile != "" && err != nil {
		return true
	}
	_, err := tls.LoadX509KeyPair(side.CertFile, side.KeyFile)
	return err != nil
}

// markWAL marks an error of opening the WAL.
func markWAL(err error) error {
	damage, damaged := errors.AsType[*raftactor.LogDamage](err)
	// etcd panics if it finds no record at all.
	if damaged && damage.Garbled && damage.Offset > 0 || errors.Is(err, raftactor.ErrLogLocked) {
		return fatal.Mark(err)
	}
	return err
}

// quorumProbeTimeout is how long a start with a damaged WAL waits for the other voters.
const quorumProbeTimeout = 3 * time.Second

// replaceableError is the damage of a WAL that has lost applied entries, with the members that the database lists.
type replaceableError struct {
	error
	members *proto.Membership
}

func (e replaceableError) Unwrap() error { return e.error }

// noteReplaceable prepares an error of opening the WAL for markReplaceable.
func (f *files) noteReplaceable(err error) error {
	if damage, ok := errors.AsType[*raftactor.LogDamage](err); ok && damage.HidesApplied {
		return replaceableError{err, f.restored.Membership}
	}
	return err
}

// markReplaceable marks a WAL whose damage hides applied entries, if the other voters have a quorum without it. etcd
// cuts such a WAL off and then panics at the leader's first heartbeat. This is the only mark that etcd does not share:
// the member can only be replaced, and the cluster has its data.
func (t *Troupe) markReplaceable(ctx context.Context, err error) error {
	lost, ok := errors.AsType[replaceableError](err)
	if !ok || t.cfg.ForceNewCluster || lost.members == nil {
		return err
	}
	var mu sync.Mutex
	running, voters := map[proto.MemberID]bool{}, 0
	for _, m := range lost.members.Members {
		if !m.IsLearner {
			voters++
		}
	}
	// This member's own port is not served yet, so it does not count.
	completesQuorum := func(ctx context.Context, id proto.MemberID, url string) bool {
		members, _, err := t.peers.Members(ctx, url)
		mu.Lock()
		defer mu.Unlock()
		if err == nil && slices.ContainsFunc(members, func(m proto.Member) bool { return m.ID == id }) {
			running[id] = true
		}
		return len(running) > voters/2
	}
	if anyOtherVoter(ctx, lost.members, 0, quorumProbeTimeout, completesQuorum) {
		return fatal.Mark(err)
	}
	return err
}

// markMissingWAL marks the refusal of a database without a WAL. etcd takes such a member for a new one, and fails
// only if a new one would. Discovery and joining are not tried for this: one registers, and both wait.
func (c *Config) markMissingWAL(err error, plan planner) error {
	if c.Discovery.enabled() || c.InitialClusterState != "new" {
		return err
	}
	if _, planErr := plan(); fatal.Is(planErr) {
		return fatal.Mark(err)
	}
	return err
}

// markInconsistent marks an error of the initial corruption check.
func markInconsistent(err error) error {
	if errors.Is(err, hashcheck.ErrInconsistent) {
		return fatal.Mark(err)
	}
	return err
}
