package api

import (
	"errors"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/gateway/internal/rpcerr"
)

func TestDeduct_PromisesNoTimeThatHasPassed(t *testing.T) {
	for _, c := range []struct {
		ttl, want int64
		held      time.Duration
		err       error
	}{
		{ttl: 10, held: 100 * time.Millisecond, want: 10},
		{ttl: 10, held: 2100 * time.Millisecond, want: 7},
		{ttl: 0, held: time.Minute, want: 0},
		{ttl: 3, held: 13 * time.Second, err: rpcerr.ErrTryElsewhere},
	} {
		r := &pb.LeaseKeepAliveResponse{TTL: c.ttl}
		if err := deduct(r, c.held); !errors.Is(err, c.err) || err == nil && r.TTL != c.want {
			t.Errorf("TTL %d, held for %v: %d, %v", c.ttl, c.held, r.TTL, err)
		}
	}
}
