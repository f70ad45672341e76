package peerapi

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"

	"troupe/proto"
)

// pathRenewMany takes a list of lease IDs and returns a time to live for each, all as big-endian 64-bit integers.
const pathRenewMany = "/troupe/leases"

// RenewManyMax is the number of leases that one RenewMany may name.
const RenewManyMax = 1024

// RenewMany is Renew for several leases in one request. A negative time to live says that this renewal has failed. The
// error is errors.ErrUnsupported if the leader lacks the route, as etcd does.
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

// renewMany renews the leases at the same time, so that they share the leader's confirmation.
func (h leaseHandler) renewMany(w http.ResponseWriter, r *http.Request) {
	var ids []proto.LeaseID
	if !readRequest(w, r, func(body []byte) (err error) {
		ids, err = decodeIntegers[proto.LeaseID](body)
		return err
	}) {
		return
	}
	ttls := make([]int64, len(ids))
	var renewals sync.WaitGroup
	for i, id := range ids {
		renewals.Go(func() {
			var err error
			if ttls[i], err = h.leases.Renew(r.Context(), id); err != nil {
				ttls[i] = -1
			}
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
