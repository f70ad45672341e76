package peerapi

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"troupe/proto"
)

// pathRenewMany takes a list of lease IDs and returns a time to live for each, all as big-endian 64-bit integers.
const pathRenewMany = "/troupe/leases"

// RenewManyMax is the number of leases that one RenewMany may name.
const RenewManyMax = 1024

// The values that RenewMany returns in place of a time to live.
const (
	// RenewalFailed means that the renewal failed, and that another attempt may succeed.
	RenewalFailed = -1
	// RenewalSlow means that the renewal took much longer than the others in its batch, and should be sent again alone.
	// For example, the renewal of an expired lease waits until the lease is revoked.
	RenewalSlow = -2
)

// stragglerWaitMin is the least time that a batch waits for its other renewals after the first has succeeded. It is
// long enough for a second round in which the leader confirms its leadership.
const stragglerWaitMin = 250 * time.Millisecond

// RenewMany is Renew for several leases in one request. A time to live may be RenewalFailed or RenewalSlow. The error
// wraps errors.ErrUnsupported for any HTTP status other than 200, as from a leader that lacks the route, such as etcd.
func (c *Client) RenewMany(ctx context.Context, peerURL string, ids []proto.LeaseID) (ttls []int64, err error) {
	_, err = c.do(ctx, peerURL, call{method: http.MethodPost, path: pathRenewMany, body: encodeIntegers(ids),
		decode: func(body []byte) (err error) {
			if ttls, err = decodeIntegers[int64](body); err == nil && len(ttls) != len(ids) {
				err = fmt.Errorf("%d answers to %d renewals", len(ttls), len(ids))
			}
			return err
		}})
	// A proxy that knows only etcd's routes may refuse this one with any status.
	if _, refused := errors.AsType[*statusError](err); refused {
		return nil, fmt.Errorf("%w: %w", errors.ErrUnsupported, err)
	}
	return ttls, err
}

// renewMany renews the leases concurrently, so that they share one round in which the leader confirms its leadership.
func (h leaseHandler) renewMany(w http.ResponseWriter, r *http.Request) {
	var ids []proto.LeaseID
	if !readRequest(w, r, func(body []byte) (err error) {
		ids, err = decodeIntegers[proto.LeaseID](body)
		return err
	}) {
		return
	}
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	began, ttls := time.Now(), make([]int64, len(ids))
	// The leases belong to many clients, and no client should wait long for the renewal of another client's lease.
	limitWait := sync.OnceFunc(func() { time.AfterFunc(max(stragglerWaitMin, time.Since(began)), cancel) })
	var renewals sync.WaitGroup
	for i, id := range ids {
		renewals.Go(func() {
			ttl, err := h.leases.Renew(ctx, id)
			switch {
			case err != nil && ctx.Err() != nil:
				ttl = RenewalSlow
			case err != nil:
				ttl = RenewalFailed
			case ttl > 0:
				limitWait()
			}
			ttls[i] = ttl
		})
	}
	renewals.Wait()
	respond(w, "application/octet-stream", encodeIntegers(ttls), nil)
}

func encodeIntegers[T ~int64](list []T) []byte {
	body := make([]byte, 0, 8*len(list))
	for _, n := range list {
		body = binary.BigEndian.AppendUint64(body, uint64(n))
	}
	return body
}

func decodeIntegers[T ~int64](body []byte) ([]T, error) {
	if len(body)%8 != 0 || len(body) > 8*RenewManyMax {
		return nil, fmt.Errorf("%d bytes are not a list of at most %d integers", len(body), RenewManyMax)
	}
	list := make([]T, 0, len(body)/8)
	for n := range slices.Chunk(body, 8) {
		list = append(list, T(binary.BigEndian.Uint64(n)))
	}
	return list, nil
}
