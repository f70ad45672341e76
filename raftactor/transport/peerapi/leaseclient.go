package peerapi

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	protobuf "google.golang.org/protobuf/proto"

	"troupe/proto"
)

// Renew renews a lease on the leader. It returns the granted time to live in seconds, or 0 if the lease does not exist.
func (c *Client) Renew(ctx context.Context, peerURL string, id proto.LeaseID) (int64, error) {
	body, err := protobuf.Marshal(&pb.LeaseKeepAliveRequest{ID: int64(id)})
	if err != nil {
		return 0, err
	}
	var r pb.LeaseKeepAliveResponse
	if _, err := c.do(ctx, peerURL, call{method: http.MethodPost, path: pathRenew, contentType: contentProtobuf,
		body: body, decode: func(body []byte) error { return decodeLease(body, id, &r) }}); err != nil {
		return 0, unlessNotFound(err)
	}
	return r.TTL, nil
}

// TimeToLive looks a lease up on the leader. If keys is true, the result includes the lease's keys.
func (c *Client) TimeToLive(ctx context.Context, peerURL string, id proto.LeaseID, keys bool) (Lease, error) {
	if id == 0 {
		// No lease has ID 0. The request would be encoded as an empty message, on which etcd's handler panics.
		return Lease{}, nil
	}
	inner, err := protobuf.Marshal(&pb.LeaseTimeToLiveRequest{ID: int64(id), Keys: keys})
	if err != nil {
		return Lease{}, err
	}
	body, err := protobuf.Marshal(&proto.LeaseInternalRequest{LeaseTimeToLiveRequest: inner})
	if err != nil {
		return Lease{}, err
	}
	var r pb.LeaseTimeToLiveResponse
	lookup := call{method: http.MethodPost, path: pathTimeToLive, contentType: contentProtobuf, body: body,
		decode: func(body []byte) error {
			var outer proto.LeaseInternalResponse
			if err := protobuf.Unmarshal(body, &outer); err != nil {
				return err
			}
			return decodeLease(outer.LeaseTimeToLiveResponse, id, &r)
		}}
	if keys {
		lookup.limit, lookup.once = keysBytesMax, true
	}
	if _, err := c.do(ctx, peerURL, lookup); err != nil {
		return Lease{}, unlessNotFound(err)
	}
	return Lease{Found: true, Remaining: r.TTL, Granted: r.GrantedTTL, Keys: r.Keys}, nil
}

type leaseResponse interface {
	protobuf.Message
	GetID() int64
}

func decodeLease(body []byte, id proto.LeaseID, r leaseResponse) error {
	if err := protobuf.Unmarshal(body, r); err != nil {
		return err
	}
	if r.GetID() != int64(id) {
		return fmt.Errorf("got lease %x, asked for %x", r.GetID(), int64(id))
	}
	return nil
}

// unlessNotFound returns nil if err is the leader's response that the lease does not exist, and otherwise err. Any
// other 404, from a proxy for example, stays an error, because it must not make a client give up a live lease.
func unlessNotFound(err error) error {
	var status *statusError
	if errors.As(err, &status) && status.code == http.StatusNotFound && status.text == textLeaseNotFound {
		return nil
	}
	return err
}
