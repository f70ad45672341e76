package forward

import (
	"context"
	"errors"
	"sync"
	"time"

	"troupe/proto"
	"troupe/raftactor/transport/peerapi"
)

const (
	// batchPause determines how long a new batch collects renewals: one batchPause for each request that is in flight, up
	// to 100 of them. The batch is sent earlier if it is full, or if all those requests have finished. For example, with a
	// round trip of 600 ms, and another 600 ms for the leader to confirm its leadership, about 35 requests are in flight
	// and a batch waits 35 ms.
	batchPause = time.Millisecond
	// singlesMax limits the concurrent requests that renew a single lease. It thereby limits the connections to a leader
	// that does not support batches.
	singlesMax = 1024
	// unsupportedFor is how long Renewals sends no batches to a leader that has rejected a batch as unsupported.
	unsupportedFor = 10 * time.Second
)

var errNotRenewed = errors.New("the leader could not renew the lease")

// Leader is the part of peerapi.Client that Renewals uses.
type Leader interface {
	Renew(ctx context.Context, peerURL string, id proto.LeaseID) (int64, error)
	RenewMany(ctx context.Context, peerURL string, ids []proto.LeaseID) ([]int64, error)
}

// Renewals sends lease renewals to the leader. Renewals that arrive while a request is in flight are combined into
// batches, if the leader supports that. So the round-trip time does not limit the rate of renewals, and they do not
// need one connection each. It is safe for concurrent use.
type Renewals struct {
	leader  Leader
	singles chan struct{} // semaphore

	mu  sync.Mutex
	out int
	// open is the batch that has not been sent yet and accepts further renewals, or nil.
	open *batch
	// unsupported is the last peer URL that rejected a batch as unsupported, and unsupportedAt is when it did.
	unsupported   string
	unsupportedAt time.Time
}

// batch is one request that renews several leases. Its context ends when the last caller has stopped waiting for it.
type batch struct {
	url     string
	ids     []proto.LeaseID
	waiting int
	timer   *time.Timer
	ctx     context.Context
	cancel  context.CancelFunc
	// done is closed when ttls or err is set.
	done chan struct{}
	ttls []int64
	err  error
}

// NewRenewals returns a Renewals for the given client. It runs no goroutine between calls.
func NewRenewals(leader Leader) *Renewals {
	return &Renewals{leader: leader, singles: make(chan struct{}, singlesMax)}
}

// Renew makes one attempt to renew a lease at the leader's peer URL, and returns the TTL, like peerapi.Client.Renew.
func (r *Renewals) Renew(ctx context.Context, url string, id proto.LeaseID) (int64, error) {
	b, position := r.join(url, id)
	if b == nil {
		defer r.ended()
		return r.single(ctx, url, id)
	}
	defer r.leave(b)
	select {
	case <-b.done:
	case <-ctx.Done():
		return 0, context.Cause(ctx)
	}
	switch {
	case errors.Is(b.err, errors.ErrUnsupported):
		return r.single(ctx, url, id)
	case b.err != nil:
		return 0, b.err
	case b.ttls[position] == peerapi.RenewalSlow:
		return r.single(ctx, url, id)
	case b.ttls[position] < 0:
		return 0, errNotRenewed
	}
	return b.ttls[position], nil
}

func (r *Renewals) single(ctx context.Context, url string, id proto.LeaseID) (int64, error) {
	select {
	case r.singles <- struct{}{}:
		defer func() { <-r.singles }()
		return r.leader.Renew(ctx, url, id)
	case <-ctx.Done():
		return 0, context.Cause(ctx)
	}
}

// join adds a renewal to the batch that has not been sent yet, and returns the batch and the renewal's position in it.
// It returns nil if the caller must send the renewal in a request of its own. That request is already counted in r.out,
// the number of requests in flight, so the caller must call ended afterwards.
func (r *Renewals) join(url string, id proto.LeaseID) (b *batch, position int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.out == 0 || url == r.unsupported && time.Since(r.unsupportedAt) < unsupportedFor {
		r.out++
		return nil, 0
	}
	b = r.open
	if b != nil && (b.url != url || len(b.ids) == peerapi.RenewManyMax) {
		r.send()
	}
	if r.open == nil {
		r.open = r.newBatch(url)
	}
	b = r.open
	b.ids = append(b.ids, id)
	b.waiting++
	return b, len(b.ids) - 1
}

func (r *Renewals) newBatch(url string) *batch {
	b := &batch{url: url, done: make(chan struct{})}
	b.ctx, b.cancel = context.WithCancel(context.Background())
	b.timer = time.AfterFunc(time.Duration(min(r.out, 100))*batchPause, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		if r.open == b {
			r.send()
		}
	})
	return b
}

func (r *Renewals) leave(b *batch) {
	r.mu.Lock()
	defer r.mu.Unlock()
	b.waiting--
	if b.waiting > 0 {
		return
	}
	b.cancel()
	if r.open == b {
		b.timer.Stop()
		r.open = nil
	}
}

// send starts the request of the open batch. The caller holds mu.
func (r *Renewals) send() {
	b := r.open
	r.open = nil
	r.out++
	b.timer.Stop()
	go func() {
		defer close(b.done)
		defer r.ended()
		b.ttls, b.err = r.leader.RenewMany(b.ctx, b.url, b.ids)
		if errors.Is(b.err, errors.ErrUnsupported) {
			r.mu.Lock()
			defer r.mu.Unlock()
			r.unsupported, r.unsupportedAt = b.url, time.Now()
		}
	}()
}

// ended records that a request has finished. If no other request is in flight, it sends the open batch without waiting
// for the batch's timer.
func (r *Renewals) ended() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.out--
	if r.out == 0 && r.open != nil {
		r.send()
	}
}
