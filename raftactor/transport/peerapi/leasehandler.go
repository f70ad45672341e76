package peerapi

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	protobuf "google.golang.org/protobuf/proto"

	"troupe/proto"
)

// Leases serves lease calls while the local member is the leader. Its methods return an error otherwise.
type Leases interface {
	// Renew returns the granted time to live in seconds, or 0 if the lease does not exist.
	Renew(ctx context.Context, id proto.LeaseID) (int64, error)
	// TimeToLive looks a lease up. If keys is true, the result includes the lease's keys.
	TimeToLive(ctx context.Context, id proto.LeaseID, keys bool) (Lease, error)
}

type leaseHandler struct {
	leases   Leases
	keyLists chan struct{} // semaphore
}

func (h leaseHandler) renew(w http.ResponseWriter, r *http.Request) {
	var request pb.LeaseKeepAliveRequest
	if !readRequest(w, r, func(body []byte) error { return protobuf.Unmarshal(body, &request) }) {
		return
	}
	switch ttl, err := h.leases.Renew(r.Context(), proto.LeaseID(request.ID)); {
	case err != nil:
		leaseError(w, err, http.StatusBadRequest)
	case ttl <= 0:
		http.Error(w, textLeaseNotFound, http.StatusNotFound)
	default:
		body, err := protobuf.Marshal(&pb.LeaseKeepAliveResponse{ID: request.ID, TTL: ttl})
		respond(w, contentProtobuf, body, err)
	}
}

func (h leaseHandler) timeToLive(w http.ResponseWriter, r *http.Request) {
	var request pb.LeaseTimeToLiveRequest
	if !readRequest(w, r, func(body []byte) error { return decodeTimeToLiveRequest(body, &request) }) {
		return
	}
	if request.Keys {
		select {
		case h.keyLists <- struct{}{}:
			defer func() { <-h.keyLists }()
		case <-r.Context().Done():
			http.Error(w, "too many requests for the keys of leases", http.StatusServiceUnavailable)
			return
		}
		// A stalled caller must not keep its slot in keyLists. Setting the deadline fails only for a ResponseWriter without
		// a connection.
		_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(keyListTimeout))
	}
	switch lease, err := h.leases.TimeToLive(r.Context(), proto.LeaseID(request.ID), request.Keys); {
	case err != nil:
		leaseError(w, err, http.StatusInternalServerError)
	case !lease.Found:
		http.Error(w, textLeaseNotFound, http.StatusNotFound)
	default:
		body, err := encodeTimeToLive(request.ID, lease)
		respond(w, contentProtobuf, body, err)
	}
}

func leaseError(w http.ResponseWriter, err error, status int) {
	if errors.Is(err, context.DeadlineExceeded) {
		status = http.StatusRequestTimeout
	}
	http.Error(w, err.Error(), status)
}

func decodeTimeToLiveRequest(body []byte, request *pb.LeaseTimeToLiveRequest) error {
	var outer proto.LeaseInternalRequest
	if err := protobuf.Unmarshal(body, &outer); err != nil {
		return err
	}
	return protobuf.Unmarshal(outer.LeaseTimeToLiveRequest, request)
}

func encodeTimeToLive(id int64, lease Lease) ([]byte, error) {
	response := &pb.LeaseTimeToLiveResponse{Header: &pb.ResponseHeader{}, ID: id, TTL: lease.Remaining,
		GrantedTTL: lease.Granted, Keys: lease.Keys}
	if size := protobuf.Size(response); size > keysBytesMax {
		return nil, fmt.Errorf("the keys of the lease take %d bytes, and the limit is %d", size, keysBytesMax)
	}
	inner, err := protobuf.Marshal(response)
	if err != nil {
		return nil, err
	}
	return protobuf.Marshal(&proto.LeaseInternalResponse{LeaseTimeToLiveResponse: inner})
}
