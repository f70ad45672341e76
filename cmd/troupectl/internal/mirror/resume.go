package mirror

// This file has the checks that the mirror must pass before it writes to the copy again after a start or an
// interruption. The checks of single keys are in compare.go.
//
// After a failover, applications write to the copy. When a site is lost, nobody can stop the mirror there beforehand.
// So the mirror comes back when that site does, because a supervisor starts it or its connections work again. It must
// not overwrite the applications' writes then.

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

// resume loads the checkpoint. It returns an error unless the mirror may continue from that checkpoint or, if there is
// none, may begin a new copy.
func (m *mirror) resume(ctx context.Context) error {
	if err := m.continueTimeline(ctx); err != nil {
		return err
	}
	opposites, err := m.findOpposites(ctx)
	if err != nil {
		return err
	}
	return m.refuseSwappedSides(ctx, opposites)
}

// continueTimeline loads the checkpoint, the key in which the mirror records its progress. It returns an error if the
// source has been restored or replaced since the checkpoint was written. With --overwrite or --dry-run, it only warns
// about that, and discards the checkpoint's contents. It also fails if the mirror would copy its own writes.
func (m *mirror) continueTimeline(ctx context.Context) error {
	if err := m.retry(ctx, m.source, m.verifySource); err != nil {
		return err
	}
	if err := m.retry(ctx, m.destination, m.loadCheckpoint); err != nil {
		return err
	}
	if err := m.refuseOwnSource(ctx); err != nil {
		return err
	}
	m.interrupted = false
	if m.savedAt == 0 {
		return nil
	}
	if m.saved.Announced != nil && !m.dryRun {
		m.report.warn(fmt.Sprintf("a write of a large value may still land, so the mirror waits for %v", m.recheckAfter))
		if err := m.wait(ctx, m.recheckAfter); err != nil {
			return err
		}
		// Read the destination's revision again, so that the comparison covers the announced write.
		if err := m.retry(ctx, m.destination, m.pollDestination); err != nil {
			return err
		}
	}
	err := m.verifySaved(ctx)
	if !errors.Is(err, errSourceReplaced) || m.guards() {
		return err
	}
	m.report.overridden(err, m.overwrite)
	m.saved = checkpoint{}
	m.direction.ID = newDirectionID()
	m.history.proven = nil // a key that the new source lacks was not deleted by that source
	m.recall()
	return m.retry(ctx, m.source, m.pollSource)
}

// recall sets the mirror's state about the source from the saved checkpoint.
func (m *mirror) recall() {
	m.source.id = m.saved.Cluster
	m.source.revision = m.saved.Seen
	m.lastPut = m.saved.Put
	m.log = m.saved.Log
}

func (m *mirror) verifySaved(ctx context.Context) error {
	var change string
	switch saved := m.saved; {
	case saved.Format != checkpointFormat:
		change = fmt.Sprintf("this release cannot read the checkpoint %q", m.checkpointKey())
	case string(saved.Prefix) != m.prefix:
		change = fmt.Sprintf("the copy was made with --prefix %q", saved.Prefix)
	case saved.Stopped != "":
		change = "an earlier run has found that " + saved.Stopped
	default:
		m.recall()
		return m.retry(ctx, m.source, m.verifySource)
	}
	return m.source.blame(sourceReplacedError{change})
}

// recordStop records in the checkpoint, the mirror's progress key in the destination, that the source was restored, so
// that the mirror also stops when a supervisor starts it again.
//
// It records nothing in a dry run, or if a stop is already recorded. It also records nothing if the source's cluster ID
// or prefix differs from the checkpoint's. Every start detects that difference anyway. It may also be an operator
// error, which must not stop the mirror that has the right source.
func (m *mirror) recordStop(ctx context.Context, change string) {
	next := m.saved
	sameSource := next.Format == checkpointFormat && next.Cluster == m.source.id && string(next.Prefix) == m.prefix
	if m.dryRun || !sameSource || next.Stopped != "" {
		return
	}
	next.Stopped = change
	next.Others = m.storedGaps()
	next.Previous = m.savedAt
	m.record(ctx, next)
}

// record makes a single attempt to replace the checkpoint with next, and only warns if that fails.
func (m *mirror) record(ctx context.Context, next checkpoint) {
	next.Proof = m.nextProof()
	ctx, cancel := context.WithTimeout(ctx, m.destination.env.CommandTimeout())
	defer cancel()
	if _, err := m.destination.kv.Txn(ctx, m.transaction(nil, next)); err != nil {
		m.report.warn("cannot note the stop in the checkpoint: " + m.destination.describe(err))
	}
}

// probeTTL is the TTL of the lease with which refuseOwnSource tests whether both sides are the same cluster.
const probeTTL = time.Minute

// refuseOwnSource returns an error if both sides are the same cluster and the prefixes overlap, so that the mirror
// would copy its own writes. A dry run skips this check.
//
// Equal cluster IDs do not prove that, because separate clusters that were bootstrapped with equal flags have equal
// IDs. So refuseOwnSource grants a lease on one side, and looks for that lease on the other side. That needs no
// permission.
func (m *mirror) refuseOwnSource(ctx context.Context) error {
	for m.source.id == m.destination.id && m.overlap() && !m.dryRun {
		var lease int64
		var granted time.Time
		var other *cluster
		err := m.retry(ctx, m.destination, func(ctx context.Context) error {
			lease = 1 + rand.Int64N(math.MaxInt64) //nolint:gosec // it is no secret
			granted = time.Now()
			grant := &pb.LeaseGrantRequest{ID: lease, TTL: int64(probeTTL.Seconds())}
			other = m.source
			_, err := m.destination.leases.LeaseGrant(ctx, grant)
			if errors.Is(err, rpctypes.ErrGRPCNoSpace) {
				other = m.destination
				_, err = m.source.leases.LeaseGrant(ctx, grant)
			}
			return err
		})
		if err != nil {
			return err
		}
		var found *pb.LeaseTimeToLiveResponse
		err = m.retry(ctx, other, func(ctx context.Context) (err error) {
			found, err = other.leases.LeaseTimeToLive(ctx, &pb.LeaseTimeToLiveRequest{ID: lease})
			return err
		})
		if found.GetGrantedTTL() > 0 {
			return m.overlapError("are one cluster")
		}
		if err != nil || time.Since(granted) < probeTTL {
			return err
		}
	}
	return nil
}

var errCopyTouched = fmt.Errorf("others may have written to the copy during an interruption: %w", errAgain)

// confirmCopy runs before each attempt of commit, and at the end of a poll. After an interruption, such as an outage of
// either cluster, it checks whether other clients may have written to the copy meanwhile. If so, it returns
// errCopyTouched, which makes the mirror compare all keys of both sides again.
//
// confirmCopy makes no request that needs the source to be up, so the changes already received still reach the copy if
// the source is lost.
func (m *mirror) confirmCopy(ctx context.Context) error {
	for m.interrupted {
		m.interrupted = false
		switch touched, err := m.copyTouched(ctx); {
		case err != nil:
			return err
		case touched:
			return errCopyTouched
		}
	}
	return nil
}

// copyTouched reports whether other clients may have put or deleted a key under the destination's prefix since the
// mirror last wrote or examined the copy.
func (m *mirror) copyTouched(ctx context.Context) (bool, error) {
	d := m.destination
	err := m.retry(ctx, d, m.pollDestination)
	since := max(m.savedAt, m.examinedAt)
	if err != nil || m.savedAt == 0 || d.revision == since {
		return false, err
	}
	var then *pb.RangeResponse
	err = m.retry(ctx, d, func(ctx context.Context) (err error) {
		then, err = d.kv.Range(ctx, &pb.RangeRequest{Key: d.first, RangeEnd: d.end, Revision: since, CountOnly: true})
		if errors.Is(err, rpctypes.ErrGRPCCompacted) || errors.Is(err, rpctypes.ErrGRPCFutureRev) {
			return nil
		}
		return err
	})
	if err != nil || then == nil {
		return true, err
	}
	var remaining int64
	for keys := m.newKeyCursor(d); ; keys.skip() {
		pair, err := keys.peek(ctx)
		if pair == nil {
			return remaining != then.Count, err
		}
		if pair.ModRevision > since && !IsCheckpoint(pair.Key) {
			return true, nil
		}
		if pair.CreateRevision <= since {
			remaining++
		}
	}
}
