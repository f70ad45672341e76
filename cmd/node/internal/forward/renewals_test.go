package forward

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"troupe/proto"
	"troupe/raftactor/transport/peerapi"
)

// slowLease is answered only if it is sent alone.
const slowLease = 99_999

// farLeader answers after a second with the lease's ID as its time to live. In a batch, lease 7 fails.
type farLeader struct {
	isEtcd   bool
	requests atomic.Int64
}

func (l *farLeader) Renew(ctx context.Context, _ string, id proto.LeaseID) (int64, error) {
	l.requests.Add(1)
	select {
	case <-time.After(time.Second):
		return int64(id), nil
	case <-ctx.Done():
		return 0, ctx.Err()
	}
}

func (l *farLeader) RenewMany(ctx context.Context, url string, ids []proto.LeaseID) (ttls []int64, err error) {
	if _, err = l.Renew(ctx, url, 0); l.isEtcd {
		return nil, errors.ErrUnsupported
	}
	for _, id := range ids {
		switch id {
		case 7:
			id = peerapi.RenewalFailed
		case slowLease:
			id = peerapi.RenewalSlow
		}
		ttls = append(ttls, int64(id))
	}
	return ttls, err
}

func TestRenewals_ThousandsTakeOneRoundTrip(t *testing.T) {
	for name, c := range map[string]struct {
		isEtcd      bool
		every, wait time.Duration
		requests    int64
	}{
		"at once":        {false, 0, 1100 * time.Millisecond, 10},
		"steadily":       {false, 500 * time.Microsecond, 1100 * time.Millisecond, 150},
		"an etcd leader": {true, 2 * time.Millisecond, 2100 * time.Millisecond, 5100},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				leader := &farLeader{isEtcd: c.isEtcd}
				r := NewRenewals(leader)
				var calls sync.WaitGroup
				for id := range proto.LeaseID(5000) {
					calls.Go(func() {
						began := time.Now()
						ttl, err := r.Renew(t.Context(), "leader", id)
						fails := id == 7 && !c.isEtcd
						if (err != nil) != fails || !fails && ttl != int64(id) || time.Since(began) > c.wait {
							t.Errorf("lease %d: %d, %v after %v", id, ttl, err, time.Since(began))
						}
					})
					synctest.Wait()
					time.Sleep(c.every)
				}
				if calls.Wait(); leader.requests.Load() > c.requests {
					t.Errorf("%d requests", leader.requests.Load())
				}
			})
		})
	}
}

func TestRenewals_ABatchOutlivesACallerThatLeaves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := NewRenewals(new(farLeader))
		var calls sync.WaitGroup
		for _, timeout := range []time.Duration{time.Minute, 0, time.Second / 2, time.Minute} {
			calls.Go(func() {
				ctx, cancel := context.WithTimeout(t.Context(), timeout)
				defer cancel()
				if _, err := r.Renew(ctx, "leader", 1); (err == nil) != (timeout == time.Minute) {
					t.Errorf("a caller that waits for %v: %v", timeout, err)
				}
			})
			synctest.Wait()
		}
		calls.Wait()
	})
}

func TestRenewals_ASlowOneIsSentAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := NewRenewals(&farLeader{})
		go func() { _, _ = r.Renew(t.Context(), "leader", 1) }() // so that the next joins a batch
		synctest.Wait()
		began := time.Now()
		if ttl, err := r.Renew(t.Context(), "leader", slowLease); ttl != slowLease || time.Since(began) < 2*time.Second {
			t.Errorf("%d, %v after %v", ttl, err, time.Since(began))
		}
	})
}
