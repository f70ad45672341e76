package storeactor

import (
	"context"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/proto"
	"troupe/storeactor/internal/mvcc"
)

// ApplyBytes estimates the memory that every member needs to apply a request, in addition to the request's own size. It
// returns 0 unless the request deletes a range or has many puts with ignore_value. It walks the keys of the deleted
// ranges on the caller's goroutine. It returns the same errors as Range.
func (c *Client) ApplyBytes(ctx context.Context, r *pb.InternalRaftRequest) (bytes int64, err error) {
	cost, costly := mvcc.ApplyCostOf(r)
	if !costly {
		return 0, nil
	}
	_, err = c.read(ctx, func(v *View) (_ *proto.Result, err error) {
		bytes, err = cost.Bytes(v)
		return nil, err
	})
	return bytes, err
}

// LoadedBytes estimates the memory for the stored values that a write must load, to return them or to store them again
// for ignore_value. It returns 0 if that is less than mvcc.LargeValueBytes. It returns the same errors as Range.
func (c *Client) LoadedBytes(ctx context.Context, r *pb.InternalRaftRequest) (bytes int64, err error) {
	if !mvcc.LoadsValues(r) {
		return 0, nil
	}
	_, err = c.read(ctx, func(v *View) (_ *proto.Result, err error) {
		bytes, err = mvcc.LoadedBytes(v, r)
		return nil, err
	})
	if bytes < mvcc.LargeValueBytes {
		return 0, err
	}
	return bytes, err
}

// DeletionReserve estimates the memory that a member must keep free, so that any lease can be revoked and all keys
// can be deleted in several requests. It does not block.
func (c *Client) DeletionReserve() int64 { return mvcc.DeletionReserve(c.State()) }
