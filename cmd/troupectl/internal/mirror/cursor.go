package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"troupe/cmd/troupectl/internal/pager"
)

// cursor reads the keys of one side's prefix in order. It keeps retrying through an outage.
type cursor struct {
	mirror  *mirror
	cluster *cluster
	pages   *pager.Pager
	page    []*mvccpb.KeyValue
}

// newCursor returns a cursor that reads at revision. With revision 0, each page shows the latest state.
func (m *mirror) newCursor(c *cluster, revision int64) *cursor {
	return m.cursorOver(c, pager.Range{Revision: revision})
}

// newKeyCursor returns a cursor that reads the latest keys without their values.
func (m *mirror) newKeyCursor(c *cluster) *cursor {
	return m.cursorOver(c, pager.Range{KeysOnly: true})
}

func (m *mirror) cursorOver(c *cluster, keys pager.Range) *cursor {
	keys.Key, keys.End = c.first, c.end
	keys.Unpinned = true
	source := pager.Source{KV: c.kv, ResponseBytesMax: c.env.ResponseBytesMax()}
	return &cursor{mirror: m, cluster: c, pages: pager.New(source, keys)}
}

// peek returns the current pair, or nil at the end.
func (c *cursor) peek(ctx context.Context) (*mvccpb.KeyValue, error) {
	for len(c.page) == 0 {
		if c.pages.Done() {
			return nil, nil
		}
		c.page = nil
		if err := c.mirror.retry(ctx, c.cluster, c.readPage); err != nil {
			return nil, err
		}
		if err := c.verifyPage(ctx); err != nil {
			return nil, err
		}
	}
	return c.page[0], nil
}

// verifyPage runs after each page of the source, and checks that the source has not been restored. A restore can happen
// between any two pages.
func (c *cursor) verifyPage(ctx context.Context) error {
	if c.cluster.side == sideDestination {
		return nil
	}
	if err := c.mirror.retry(ctx, c.cluster, c.mirror.verifySource); err != nil || len(c.page) == 0 {
		return err
	}
	newest := slices.MaxFunc(c.page, func(a, b *mvccpb.KeyValue) int { return cmp.Compare(a.ModRevision, b.ModRevision) })
	c.mirror.notePut(newest, c.pages.Revision())
	return nil
}

func (c *cursor) skip() { c.page = c.page[1:] }

func (c *cursor) readPage(ctx context.Context) error {
	r, err := c.pages.Next(ctx)
	if errors.Is(err, rpctypes.ErrFutureRev) {
		return sourceReplacedError{fmt.Sprint("its revision has fallen below ", c.pages.Revision())}
	}
	if err != nil {
		return err
	}
	c.page = r.Kvs
	if c.cluster.side == sideDestination {
		return c.mirror.checkDestination(r.Header)
	}
	return c.mirror.checkSource(r.Header)
}
