package mirror

// After a failover, applications write to the copy. Nobody can stop the mirror of a lost site beforehand, so it comes
// back with that site: a supervisor starts it, or its connections work again. This file has the checks that it must
// pass before it writes again. compare.go has those of single keys.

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

// resume fails unless the mirror may go on from its checkpoint, or begin without one.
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

// continueTimeline reads the checkpoint, and fails unless the source continues the history that it describes.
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
		if err := m.retry(ctx, m.destination, m.pollDestination); err != nil { // the comparison must cover that write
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
	m.history.proven = nil // what the new source lacks, it has not deleted
	m.recall()
	return m.retry(ctx, m.source, m.pollSource)
}

// recall takes over what the checkpoint knows of the source.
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

// recordStop keeps a supervisor's next starts from following a source that went back. A source with another ID or
// prefix needs no record, and may be a slip that must not stop the right mirror.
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

// record makes one attempt to replace the checkpoint.
func (m *mirror) record(ctx context.Context, next checkpoint) {
	next.Proof = m.nextProof()
	ctx, cancel := context.WithTimeout(ctx, m.destination.env.CommandTimeout())
	defer cancel()
	if _, err := m.destination.kv.Txn(ctx, m.transaction(nil, next)); err != nil {
		m.report.warn("cannot note the stop in the checkpoint: " + m.destination.describe(err))
	}
}

// probeTTL is the life of the lease that tells whether both sides are one cluster.
const probeTTL = time.Minute

// refuseOwnSource fails if the mirror would copy its own writes. Separate clusters with equal flags have equal IDs, so
// it grants a lease on one side, and looks for it on the other. That needs no permission.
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

// confirmCopy precedes each write. After an interruption, it leaves a copy that others have written to a comparison.
// It does not need the source, so what has been received still reaches the copy when that is lost.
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

// copyTouched reports whether others may have put or deleted a key under the prefix since the mirror has looked.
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
