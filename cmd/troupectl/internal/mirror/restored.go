package mirror

// A restored source can keep its cluster ID, and have a higher revision than before by the time that the mirror
// sees it: through --bump-revision, or through new writes. Following it would overwrite or prune the only copy
// of the writes that its backup lacked. This file looks for evidence of that. Nothing restarts a mirror that it
// has stopped, so a failed read is no evidence, and neither is a compaction alone.

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
)

// bumpMin is half of the usual --bump-revision. At 10,000 writes a second, a source needs 14 hours for as many.
const bumpMin = 500_000_000

// checkBump takes a header that has not been observed yet. It measures from the last revision seen and not from the
// position, which may fall behind by any amount while the destination is down.
func (m *mirror) checkBump(ctx context.Context, header *pb.ResponseHeader) error {
	last := m.source.revision
	if header.GetClusterId() != m.source.id || last == 0 || header.GetRevision()-last < bumpMin {
		return nil
	}
	_, err := m.source.kv.Range(ctx, &pb.RangeRequest{Key: m.source.first, Revision: last, CountOnly: true})
	if compacted(rpctypes.Error(err)) {
		return fmt.Errorf("its revision has jumped from %d to %d, with a compaction: %w",
			last, header.GetRevision(), errSourceReplaced)
	}
	return err
}

// knownPut is a put that the source has shown, and so must have in its history.
type knownPut struct {
	key       []byte
	revision  int64
	valueHash [sha256.Size]byte
	// seenAt is a revision at which the key had this value. A comparison also finds puts from before a compaction.
	seenAt int64
}

// notePut keeps the newest put, because a backup that lacks any put lacks that one.
func (m *mirror) notePut(pair *mvccpb.KeyValue, seenAt int64) {
	if m.lastPut == nil || pair.ModRevision >= m.lastPut.revision {
		m.lastPut = &knownPut{key: pair.Key, revision: pair.ModRevision, valueHash: sha256.Sum256(pair.Value), seenAt: seenAt}
	}
}

// newestPut returns the last put that a read can find, or nil. A nested transaction can put a key and then delete it.
func newestPut(events []*mvccpb.Event) *mvccpb.KeyValue {
	deletedAt := map[string]int64{}
	for i := len(events) - 1; i >= 0; i-- {
		pair := events[i].Kv
		if events[i].Type == mvccpb.Event_DELETE {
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
	found, err := m.source.read(ctx, put.key, put.seenAt)
	if compacted(err) {
		found, err = m.source.read(ctx, put.key, 0)
		if err == nil && (found == nil || found.ModRevision > put.revision) {
			m.lastPut = nil
			return nil
		}
	}
	switch {
	case errors.Is(err, rpctypes.ErrFutureRev): // the next attempt's poll decides
		return fmt.Errorf("it lacks revision %d", put.seenAt)
	case err != nil && transient(err):
		return err
	case err != nil: // waiting would not end a refusal
		return nil
	case found.GetModRevision() != put.revision || sha256.Sum256(found.GetValue()) != put.valueHash:
		return fmt.Errorf("it has lost the put of %.200q at revision %d: %w", put.key, put.revision, errSourceReplaced)
	}
	return nil
}

// read returns a key, or nil. It is linearizable, so a member that lags cannot seem to have lost a write.
func (c *cluster) read(ctx context.Context, key []byte, revision int64) (*mvccpb.KeyValue, error) {
	r, err := c.kv.Range(ctx, &pb.RangeRequest{Key: key, Revision: revision},
		grpc.MaxCallRecvMsgSize(c.env.ResponseBytesMax()))
	if err != nil || len(r.Kvs) == 0 {
		return nil, rpctypes.Error(err)
	}
	return r.Kvs[0], nil
}
