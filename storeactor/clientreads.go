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

// ShortenPlan cuts a RangeChunk.Next of a range with a sort target down to one key. The next chunk then sorts again.
func ShortenPlan(plan []byte) []byte { return mvcc.ShortenPlan(plan) }

// RangeChunk reads at most limit keys of the range of q, beginning at a chunk's Next (nil: the range's first), at
// the revision q.Revision, 0 meaning the current one. The caller owns the body. Errors: as of Range; ErrCompacted also
// when a compaction has passed the revision since the last chunk.
func (c *Client) RangeChunk(ctx context.Context, q *pb.RangeRequest, from []byte, limit int64) (RangeChunk, error) {
	var chunk RangeChunk
	_, err := c.read(ctx, func(v *View) (*proto.Result, error) {
		var err error
		chunk, err = mvcc.ReadChunk(v, q, from, limit)
		return chunk.Result, err
	})
	return chunk, err
}

// CountFrom counts the keys of the range of q from a key on, at q.Revision. It waits while an install has freed the
// index.
func (c *Client) CountFrom(q *pb.RangeRequest, from []byte) (int64, error) {
	v := new(View)
	if err := c.showIndex(context.Background(), v); err != nil {
		return 0, err
	}
	defer v.Release()
	return mvcc.CountFrom(v, q, from)
}

// showIndex makes v a view of the published state, once that has an index. Errors: as of WaitApplied.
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

// Keyspace reports which prefixes take the space. It walks over the index in the caller's goroutine, in pieces of half
// a millisecond, each with a view of its own. Beside requests it takes a quarter of a processor at most, and nothing
// waits for it. Values are not read, only their lengths. Errors: the context's cause.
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

// walk calls piece, each time with a new view and after a pause, until it is done.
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

// Prefetch announces calls of View.Value. It may wait for the disk, but for less time than they would.
func (c *Client) Prefetch(versions iter.Seq[proto.Version]) {
	v := c.View()
	defer v.Release()
	mvcc.Prefetch(mvcc.FileOf(v), versions, false)
}
