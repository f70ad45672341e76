package storeactor

import (
	"context"
	"errors"
	"iter"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/actors"
	"troupe/proto"
	"troupe/storeactor/internal/keyspace"
	"troupe/storeactor/internal/mvcc"
)

// ShortenPlan shortens a RangeChunk.Next to its first key. It is for a range with a sort target, whose Next lists the
// following keys in sorted order. A later RangeChunk call then has to sort again.
func ShortenPlan(plan []byte) []byte { return mvcc.ShortenPlan(plan) }

// RangeChunk reads at most limit keys of the range of q, at q.Revision, or at the current revision if that is 0. from
// is the previous chunk's Next, or nil for the first chunk. The caller owns the body of the result.
//
// It returns the same errors as Range. It also returns ErrCompacted if a compaction has passed the revision since the
// previous chunk.
func (c *Client) RangeChunk(ctx context.Context, q *pb.RangeRequest, from []byte, limit int64) (RangeChunk, error) {
	var chunk RangeChunk
	_, err := c.read(ctx, func(v *View) (*proto.Result, error) {
		var err error
		chunk, err = mvcc.ReadChunk(v, q, from, limit)
		return chunk.Result, err
	})
	return chunk, err
}

// CountFrom counts the keys of the range of q from the key from on, at q.Revision. It blocks while the in-memory
// index is unavailable because a snapshot is being installed.
func (c *Client) CountFrom(q *pb.RangeRequest, from []byte) (int64, error) {
	v := new(View)
	if err := c.showIndex(context.Background(), v); err != nil {
		return 0, err
	}
	defer v.Release()
	return mvcc.CountFrom(v, q, from)
}

// showIndex makes v a view of the latest State that the store has made visible to readers. While a snapshot install has
// freed the in-memory index, it waits for a state that has an index again. It returns the errors of WaitApplied.
func (c *Client) showIndex(ctx context.Context, v *View) error {
	for {
		s := c.retained()
		mvcc.Show(v, s)
		if mvcc.HasIndex(s) {
			return nil
		}
		v.Release()
		if err := c.WaitApplied(ctx, s.Applied+1); err != nil {
			return err
		}
	}
}

// Keyspace reports how much space the keys take, by prefix. It walks the index on the caller's goroutine, in chunks
// of about half a millisecond, and takes a new view for each chunk. While the member serves requests, the walk uses
// at most a quarter of a processor, and no request waits for it. It reads only the lengths of the values. If ctx
// ends, it returns the context's cause.
func (c *Client) Keyspace(ctx context.Context, q KeyspaceQuery) (Keyspace, error) {
	walk := mvcc.NewKeyspaceWalk(q)
	from := c.State().Revision
	if err := c.walk(ctx, walk.Piece); err != nil {
		return Keyspace{}, err
	}
	report, state := walk.Finish(), c.State()
	report.From, report.Through, report.Compacted = from, state.Revision, state.Compacted
	report.Sizes, report.Quotas = state.Sizes, keyspace.QuotasWithin(state.PrefixQuotas, q.Within)
	return report, nil
}

// walk calls piece repeatedly until piece reports that it is done. Each call gets a new view, and walk pauses between
// the calls while the member serves requests.
func (c *Client) walk(ctx context.Context, piece func(v *View, most int) (done bool, err error)) error {
	for {
		v := new(View)
		if err := c.showIndex(ctx, v); err != nil {
			return err
		}
		began := time.Now()
		done, err := piece(v, keyspaceChunkVersions)
		v.Release()
		pause := c.out.traffic.Pause(c.clock.Now(), keyspaceRest*time.Since(began))
		switch {
		case errors.Is(err, ErrViewCutOff):
			pause = cutOffRetry
		case err != nil, done:
			return err
		default:
			actors.Progress(ctx)
		}
		if err := actors.Pause(ctx, pause); err != nil {
			return err
		}
	}
}

// Prefetch loads the given versions from the disk ahead of calls of View.Value. It may wait for the disk, but for
// less time than those calls would without it.
func (c *Client) Prefetch(versions iter.Seq[proto.Version]) {
	v := c.View()
	defer v.Release()
	mvcc.Prefetch(mvcc.FileOf(v), versions, false)
}
