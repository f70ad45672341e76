package storeactor

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/storeactor/internal/mvcc"
)

// DeletionBytes estimates the memory that every member needs to apply the large deletions of a request. It walks over
// their keys in the caller's goroutine, and reads no value.
func (c *Client) DeletionBytes(r *pb.InternalRaftRequest) int64 {
	return mvcc.DeletionBytes(c.State(), r)
}
