package mirror

// This file detects that the source has been restored from a backup. Following such a source would overwrite or prune
// the only copy of the writes that the backup lacked.
//
// The cluster ID and the revision are not enough for that. A restored source can keep its cluster ID. By the time that
// the mirror sees it, it can also have a higher revision than before, through --bump-revision or through new writes.
//
// Once the mirror has stopped for this reason, only an operator can get it running again. So the mirror stops only on
// positive evidence. A failed read is not evidence, and neither is a compaction alone.

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
)

const (
	// logSlack is the tolerance, in raft entries, for comparing a revision with a raft index. A member reads the two
	// values of a Status response at slightly different times.
	logSlack = 10_000
	// bumpMin is the smallest jump of the revision that suggests a restore if the source denies the Status call, so that
	// its raft index is unknown. It is half of the usual --bump-revision. At 10,000 writes a second, a source needs 14
	// hours for that many revisions.
	bumpMin = 500_000_000
)

// logPoint is a revision of the source, and the raft index at which it had that revision.
type logPoint struct {
	Revision int64 `json:"revision"`
	Index    int64 `json:"index"`
}

// checkBump returns an error if the source was restored with a raised revision. It must be called before header is
// passed to cluster.observe.
//
// A raft entry creates at most one revision, so only a restore lets the revision grow by more than the raft index.
// checkBump reports a restore if it sees such a jump, and the last revision that the mirror saw is also compacted. A
// jump must exceed the growth of the index by more than logSlack. If the index is unknown, a jump of at least bumpMin
// revisions counts.
func (m *mirror) checkBump(ctx context.Context, header *pb.ResponseHeader) error {
	last := m.source.revision
	known := m.log
	if last != 0 && header.GetClusterId() != m.source.id ||
		known.Revision != 0 && header.GetRevision()-known.Revision <= logSlack {
		return nil
	}
	now, err := m.source.logPoint(ctx, header.GetRevision())
	if err != nil {
		return err
	}
	jumped := last != 0 && header.GetRevision()-last >= bumpMin
	if known.Index != 0 && now.Index != 0 {
		jumped = now.Revision-known.Revision > max(now.Index-known.Index, 0)+logSlack
	}
	if jumped {
		_, err = m.source.kv.Range(ctx, &pb.RangeRequest{Key: m.source.first, Revision: last, CountOnly: true})
		if compacted(rpctypes.Error(err)) {
			return sourceReplacedError{
				fmt.Sprintf("its revision has jumped from %d to %d, with a compaction", last, header.GetRevision())}
		}
	}
	if err == nil {
		m.log = now
	}
	return err
}

// logPoint returns the revision and the applied index from a member's status. It fails if that member is more than
// logSlack behind revision. If the user may not call Status, it returns revision with the index 0.
func (c *cluster) logPoint(ctx context.Context, revision int64) (logPoint, error) {
	r, err := c.maintenance.Status(ctx, &pb.StatusRequest{})
	switch {
	case err != nil && transient(err):
		return logPoint{}, err
	case err != nil:
		return logPoint{Revision: revision}, nil //nolint:nilerr // waiting would not end a refusal
	case r.Header.GetRevision() < revision-logSlack:
		return logPoint{}, fmt.Errorf("a member is only at revision %d", r.Header.GetRevision())
	}
	return logPoint{Revision: r.Header.GetRevision(), Index: int64(r.RaftAppliedIndex)}, nil //nolint:gosec // it fits
}

// knownPut is a put that the mirror has seen in the source. If the source's history later lacks this put, the source
// was restored.
type knownPut struct {
	Key      []byte `json:"key"`
	Revision int64  `json:"revision"`
	// ValueHash is the value's SHA-256.
	ValueHash []byte `json:"hash"`
	// SeenAt is a revision at which the key had this value, and at which it can be read again. It can be later than
	// Revision, because the mirror also learns of puts by reading the source's keys, and a put's own revision may be
	// compacted by then.
	SeenAt int64 `json:"seen_at"`
}

// is reports whether pair has the revision and the value of the put. pair may be nil.
func (p *knownPut) is(pair *mvccpb.KeyValue) bool {
	return pair.GetModRevision() == p.Revision && bytes.Equal(hash(pair.GetValue()), p.ValueHash)
}

// notePut stores pair as m.lastPut, unless a newer put is already known. The mirror later checks that the source still
// has this put, to detect a restore from a backup. Only the newest put is needed, because a backup that lacks any of
// the puts also lacks the newest.
func (m *mirror) notePut(pair *mvccpb.KeyValue, seenAt int64) {
	if m.lastPut == nil || pair.ModRevision >= m.lastPut.Revision {
		m.lastPut = &knownPut{Key: pair.Key, Revision: pair.ModRevision, ValueHash: hash(pair.Value), SeenAt: seenAt}
	}
}

func hash(value []byte) []byte {
	sum := sha256.Sum256(value)
	return sum[:]
}

// newestPut returns the last put in events that a read at its revision can find, or nil. It skips a put whose key was
// deleted in the same revision, which a nested transaction can do.
func newestPut(events []*mvccpb.Event) *mvccpb.KeyValue {
	deletedAt := map[string]int64{}
	for _, event := range slices.Backward(events) {
		pair := event.Kv
		if event.Type == mvccpb.Event_DELETE {
			deletedAt[string(pair.Key)] = pair.ModRevision
		} else if deletedAt[string(pair.Key)] != pair.ModRevision {
			return pair
		}
	}
	return nil
}

// verifySource returns an error if it finds evidence that the source was restored. It checks the source's cluster ID
// and revision, and that the source's history still has m.lastPut, the newest put that the mirror has seen. It runs
// before the mirror applies anything from a new watch stream, or from a new page of a range read.
//
// If the put's revision is compacted, verifySource checks the key's current version instead. A missing or newer version
// proves nothing, because ordinary writes explain both. Any other version that differs from the put proves a restore.
func (m *mirror) verifySource(ctx context.Context) error {
	put := m.lastPut
	if err := m.pollSource(ctx); err != nil || put == nil {
		return err
	}
	found, err := m.source.read(ctx, put.Key, put.SeenAt)
	if compacted(err) {
		found, err = m.source.read(ctx, put.Key, 0)
		if err == nil && (found == nil || found.ModRevision > put.Revision) {
			m.lastPut = nil
			return nil
		}
	}
	switch {
	case errors.Is(err, rpctypes.ErrFutureRev): // retry, and let the next pollSource decide
		return fmt.Errorf("it lacks revision %d", put.SeenAt)
	case err != nil && transient(err):
		return err
	case err != nil: // a permanent error is no evidence, and retrying would not help
		return nil
	case !put.is(found):
		return sourceReplacedError{fmt.Sprintf("it has lost the put of %.200q at revision %d", put.Key, put.Revision)}
	}
	return nil
}

// read returns the key's version at revision, or nil if the key did not exist. The read is linearizable, so that a
// lagging member cannot appear to have lost a write.
func (c *cluster) read(ctx context.Context, key []byte, revision int64) (*mvccpb.KeyValue, error) {
	r, err := c.kv.Range(ctx, &pb.RangeRequest{Key: key, Revision: revision},
		grpc.MaxCallRecvMsgSize(c.env.ResponseBytesMax()))
	return onlyPair(r), rpctypes.Error(err)
}
