package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
)

// Pages are large, because etcd counts all remaining keys for each. A request limits only the number of keys, so that
// follows from the sizes in the page before. If the values grow suddenly, the page is dropped unread.
const (
	firstPageKeys   = 64
	pageKeysMax     = 10_000
	pageBytesWanted = 2 << 20
	pageBytesMax    = 8 << 20
	// pageShrinkage divides the number of keys after a failure.
	pageShrinkage = 8
)

// cursor reads one side's prefix in the order of its keys.
type cursor struct {
	mirror  *mirror
	cluster *cluster
	// next is the request for the next page, or nil after the last.
	next *pb.RangeRequest
	page []*mvccpb.KeyValue
	// total is the number of keys, once a page has been read.
	total int64
}

// newCursor reads at a revision, or the latest state for 0.
func (m *mirror) newCursor(c *cluster, revision int64) *cursor {
	first := &pb.RangeRequest{Key: c.first, RangeEnd: c.end, Revision: revision, Limit: firstPageKeys}
	return &cursor{mirror: m, cluster: c, next: first}
}

// peek returns the current pair, or nil at the end.
func (c *cursor) peek(ctx context.Context) (*mvccpb.KeyValue, error) {
	for len(c.page) == 0 {
		if c.next == nil {
			return nil, nil
		}
		c.page = nil
		if err := c.mirror.retry(ctx, c.cluster, c.readPage); err != nil {
			return nil, err
		}
	}
	return c.page[0], nil
}

func (c *cursor) skip() { c.page = c.page[1:] }

// readPage leaves the page empty if it has to ask for a smaller one.
func (c *cursor) readPage(ctx context.Context) error {
	divisible := c.next.Limit > 1
	bytesMax := c.cluster.env.ResponseBytesMax()
	if divisible {
		bytesMax = min(bytesMax, pageBytesMax)
	}
	r, err := c.cluster.kv.Range(ctx, c.next, grpc.MaxCallRecvMsgSize(bytesMax))
	if err == nil {
		return c.accept(r)
	}
	c.next.Limit = max(c.next.Limit/pageShrinkage, 1)
	switch {
	case tooLarge(err) && divisible:
		return nil
	case errors.Is(err, rpctypes.ErrGRPCFutureRev):
		return fmt.Errorf("its revision has fallen below %d: %w", c.next.Revision, errSourceReplaced)
	}
	return err
}

func (c *cursor) accept(r *pb.RangeResponse) error {
	check := c.mirror.checkSource
	if c.cluster.side == sideDestination {
		check = c.mirror.checkDestination
	}
	if err := check(r.Header); err != nil {
		return err
	}
	c.page = r.Kvs
	c.total = max(c.total, r.Count)
	if !r.More || len(r.Kvs) == 0 {
		c.next = nil
		return nil
	}
	keys := int64(len(r.Kvs))
	fitting := keys * pageBytesWanted / int64(proto.Size(r))
	c.next.Limit = max(1, min(fitting, 2*keys, pageKeysMax))
	c.next.Key = slices.Concat(r.Kvs[keys-1].Key, []byte{0})
	return nil
}
