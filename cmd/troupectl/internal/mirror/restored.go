package mirror

// A restored source can keep its cluster ID, and have a higher revision than before by the time that the mirror
// sees it: through --bump-revision, or through new writes. Following it would overwrite or prune the only copy
// of the writes that its backup lacked. This file looks for evidence of that. Only an operator can start a mirror
// that it has stopped, so a failed read is no evidence, and neither is a compaction alone.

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
	// logSlack is how far the revision and the index of one Status response may be apart in time, in entries.
	logSlack = 10_000
	// bumpMin stands in for the log of a source that refuses Status. It is half of the usual --bump-revision. At 10,000
	// writes a second, a source needs 14 hours for as many.
	bumpMin = 500_000_000
)

// logPoint is a revision of the source, and the raft index at which it had that revision.
type logPoint struct {
	Revision int64 `json:"revision"`
	Index    int64 `json:"index"`
}

// checkBump takes a header that has not been observed yet. An entry of the log makes at most one revision, so only a
// restore lets the revision outrun the index.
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

// logPoint returns a point near a revision. Its index is 0 if the user may not ask.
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

// knownPut is a put that the source has shown, and so must have in its history.
type knownPut struct {
	Key      []byte `json:"key"`
	Revision int64  `json:"revision"`
	// ValueHash is the value's SHA-256.
	ValueHash []byte `json:"hash"`
	// SeenAt is a revision at which the key had this value. A comparison also finds puts from before a compaction.
	SeenAt int64 `json:"seen_at"`
}

// is reports whether a pair, which may be nil, is the result of the put.
func (p *knownPut) is(pair *mvccpb.KeyValue) bool {
	return pair.GetModRevision() == p.Revision && bytes.Equal(hash(pair.GetValue()), p.ValueHash)
}

// notePut keeps the newest put, because a backup that lacks any put lacks that one.
func (m *mirror) notePut(pair *mvccpb.KeyValue, seenAt int64) {
	if m.lastPut == nil || pair.ModRevision >= m.lastPut.Revision {
		m.lastPut = &knownPut{Key: pair.Key, Revision: pair.ModRevision, ValueHash: hash(pair.Value), SeenAt: seenAt}
	}
}

func hash(value []byte) []byte {
	sum := sha256.Sum256(value)
	return sum[:]
}

// newestPut returns the last put that a read can find, or nil. A nested transaction can put a key and then delete it.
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

// verifySource runs before anything from a new stream or page is applied. If the last put's revision is compacted, the
// key's present state still tells, unless it is missing or newer: ordinary writes explain both.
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
	case errors.Is(err, rpctypes.ErrFutureRev): // the next attempt's poll decides
		return fmt.Errorf("it lacks revision %d", put.SeenAt)
	case err != nil && transient(err):
		return err
	case err != nil: // waiting would not end a refusal
		return nil
	case !put.is(found):
		return sourceReplacedError{fmt.Sprintf("it has lost the put of %.200q at revision %d", put.Key, put.Revision)}
	}
	return nil
}

// read returns a key, or nil. It is linearizable, so a member that lags cannot seem to have lost a write.
func (c *cluster) read(ctx context.Context, key []byte, revision int64) (*mvccpb.KeyValue, error) {
	r, err := c.kv.Range(ctx, &pb.RangeRequest{Key: key, Revision: revision},
		grpc.MaxCallRecvMsgSize(c.env.ResponseBytesMax()))
	return onlyPair(r), rpctypes.Error(err)
}
