// Package hashcheck detects members whose keys have diverged, by comparing the members' hashes. It checks at a member's
// start, periodically, and after compactions. hashcheck.go collects the hashes, and result.go evaluates them.
//
// A CORRUPT alarm stops the cluster, so the checks raise it only for a proven mismatch. They skip a peer that is
// unreachable, is behind, or has a different compaction revision. A mismatch must also be observed twice, because
// etcd's hash can differ temporarily: when all keys are deleted, it depends on the progress of a running compaction.
package hashcheck

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"troupe/actors"
	"troupe/proto"
	"troupe/raftactor/transport/peerapi"
)

// recheckPause is the time between finding a mismatch and comparing the hashes again to confirm it.
const recheckPause = time.Second

// keepAllCopies is the advice in every report of a mismatch. Even the majority may have the wrong data, because a
// corrupt member's snapshot copies the corruption to the members that receive it.
const keepAllCopies = "no checksum says which side is right, so delete no member's data; see docs/split.md"

// ErrInconsistent is the failure of the initial check.
var ErrInconsistent = errors.New("found data inconsistency with peers")

// Cluster gives the Checker access to the local member and to its peers.
type Cluster interface {
	// Peers returns the other members.
	Peers() []proto.Member
	// HashKV hashes the local keys up to a revision, 0 meaning the current one.
	HashKV(ctx context.Context, revision proto.Revision) (peerapi.Hash, error)
	// PeerHashKV asks a peer for its hash, within a time limit. It is called concurrently.
	PeerHashKV(ctx context.Context, peerURL string, revision proto.Revision) (peerapi.Hash, error)
	// CompactionHashes returns the hashes of the latest local compactions.
	CompactionHashes(ctx context.Context) ([]peerapi.Hash, error)
	// Revisions is a linearizable read of the current and the compaction revision.
	Revisions(ctx context.Context) (current, compacted proto.Revision, err error)
	// RaiseAlarm raises CORRUPT for a member.
	RaiseAlarm(ctx context.Context, id proto.MemberID) error
}

// Checker runs the checks, one at a time.
type Checker struct {
	// Self and Name identify this member.
	Self    proto.MemberID
	Name    string
	Cluster Cluster
	Log     zerolog.Logger

	// verified is the revision of the latest compaction for which all members had the same hash.
	verified proto.Revision
}

// Initial compares this member's hash with its peers' at the start. It returns ErrInconsistent if a peer's hash differs
// and no majority agrees with this member, which must then not serve clients.
func (c *Checker) Initial(ctx context.Context) error {
	c.Log.Info().Msg("starting initial corruption check")
	var s memberHashes
	corrupt, err := confirmed(ctx, func() (_ []proto.MemberID, err error) {
		s, err = c.gatherCurrent(ctx)
		return s.initialSuspects(), err
	})
	if err != nil {
		err = fmt.Errorf("initial corruption check: %w", err)
	} else if len(corrupt) > 0 {
		err = fmt.Errorf("%s %w; %s", c.Self, ErrInconsistent, keepAllCopies)
	}
	if err != nil {
		if ctx.Err() == nil {
			c.Log.Error().Err(err).Msg("initial corruption checking failed")
		}
		return err
	}
	if s.members > 1 && s.peersCompared() == 0 {
		c.Log.Warn().Msg("initial corruption check is inconclusive: no peer had a hash to compare; starting nevertheless")
		return nil
	}
	c.Log.Info().Int("number-of-peers-checked", s.peersCompared()).Msg("initial corruption checking passed; no corruption")
	return nil
}

// Periodic compares the hashes at the current revision and raises alarms.
func (c *Checker) Periodic(ctx context.Context) error {
	var s memberHashes
	corrupt, err := confirmed(ctx, func() (_ []proto.MemberID, err error) {
		if s, err = c.gatherCurrent(ctx); err != nil {
			return nil, err
		}
		current, compacted, err := c.Cluster.Revisions(ctx)
		return s.periodicSuspects(current, compacted), err
	})
	if err != nil {
		return err
	}
	c.Log.Info().Int("members-agreeing", s.agreeing()).Int("number-of-peers-checked", max(0, len(s.hashes)-1)).
		Msg("finished peer corruption check")
	return c.raise(ctx, corrupt, s)
}

// Compactions compares the members' hashes of the compactions that are not verified yet, newest first. It stops at the
// first compaction on which all members agree, or for which it finds a mismatch. For a mismatch it raises the CORRUPT
// alarm.
func (c *Checker) Compactions(ctx context.Context) error {
	c.Log.Info().Msg("starting compact hash check")
	hashes, err := c.Cluster.CompactionHashes(ctx)
	if err != nil {
		return err
	}
	checked := 0
	defer func() { c.Log.Info().Int("number-of-hashes-checked", checked).Msg("finished compaction hash check") }()
	newestFirst := func(a, b peerapi.Hash) int { return cmp.Compare(b.Revision, a.Revision) }
	for _, own := range slices.SortedFunc(slices.Values(hashes), newestFirst) {
		if own.Revision <= c.verified {
			break
		}
		checked++
		var s memberHashes
		corrupt, err := confirmed(ctx, func() ([]proto.MemberID, error) {
			s = c.gather(ctx, own)
			return s.compactionSuspects(), ctx.Err()
		})
		switch {
		case err != nil:
			return err
		case len(corrupt) > 0:
			return c.raise(ctx, corrupt, s)
		case s.agreeing() == s.members:
			c.verified = own.Revision
			c.Log.Info().Int64("revision", int64(own.Revision)).Int("number-of-peers-checked", s.peersCompared()).
				Msg("successfully checked hash on whole cluster")
		default:
			c.Log.Warn().Int64("revision", int64(own.Revision)).Int("number-of-peers-checked", s.peersCompared()).
				Int("number-of-peers", s.members-1).
				Msg("skipped revision in compaction hash check; was not able to check all peers")
		}
	}
	return nil
}

// confirmed calls observe, and calls it again after recheckPause if the first call returns suspected members. It
// returns the members that both calls have returned.
func confirmed(ctx context.Context, observe func() ([]proto.MemberID, error)) ([]proto.MemberID, error) {
	first, err := observe()
	if err != nil || len(first) == 0 {
		return nil, err
	}
	if err := actors.Pause(ctx, recheckPause); err != nil {
		return nil, err
	}
	second, err := observe()
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(second, func(id proto.MemberID) bool { return !slices.Contains(first, id) }), nil
}

// gatherCurrent gathers the hashes at this member's revision. Without peers it hashes nothing.
func (c *Checker) gatherCurrent(ctx context.Context) (memberHashes, error) {
	if len(c.Cluster.Peers()) == 0 {
		return memberHashes{}, nil
	}
	own, err := c.Cluster.HashKV(ctx, 0)
	if err != nil {
		return memberHashes{}, err
	}
	return c.gather(ctx, own), ctx.Err()
}

// gather requests the hash at own.Revision from all peers concurrently. own is this member's hash.
func (c *Checker) gather(ctx context.Context, own peerapi.Hash) memberHashes {
	peers := c.Cluster.Peers()
	s := memberHashes{self: c.Self, hashes: map[proto.MemberID]peerapi.Hash{c.Self: own}, members: len(peers) + 1}
	var mu sync.Mutex
	var asking sync.WaitGroup
	for _, peer := range peers {
		asking.Go(func() {
			for _, url := range peer.PeerURLs {
				h, err := c.Cluster.PeerHashKV(ctx, url, own.Revision)
				if err == nil {
					mu.Lock()
					s.hashes[peer.ID] = h
					mu.Unlock()
					return
				}
				c.Log.Info().Err(err).Stringer("remote-peer-id", peer.ID).Str("remote-peer-name", peer.Name).
					Msg("a peer has no hash to compare")
			}
		})
	}
	asking.Wait()
	if len(s.groups()) > 1 {
		c.Log.Warn().Str("hashes", fmt.Sprintf("%+v", s.hashes)).Interface("member-names", c.names()).
			Msg("found different hash values from remote peer")
	}
	return s
}

// names returns the members' names by their IDs in hexadecimal.
func (c *Checker) names() map[string]string {
	names := map[string]string{c.Self.String(): c.Name}
	for _, peer := range c.Cluster.Peers() {
		names[peer.ID.String()] = peer.Name
	}
	return names
}

func (c *Checker) raise(ctx context.Context, corrupt []proto.MemberID, s memberHashes) error {
	for _, id := range corrupt {
		c.Log.Error().Stringer("corrupt-member-id", id).Str("corrupt-member-name", c.names()[id.String()]).
			Str("hashes", fmt.Sprintf("%+v", s.hashes)).Str("hint", keepAllCopies).
			Msg("the data of the members differs; raising the CORRUPT alarm")
		if err := c.Cluster.RaiseAlarm(ctx, id); err != nil {
			return fmt.Errorf("raise the CORRUPT alarm for member %s: %w", id, err)
		}
	}
	return nil
}
