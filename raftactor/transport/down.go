package transport

import (
	"context"
	"errors"
	"net"
	"net/http"
	"syscall"
	"time"

	"troupe/actors"
	"troupe/raftactor/transport/internal/codec"
)

// The kernel closes the sockets of an exiting process one after the other, so a single check of whether a peer is down
// could come too early. A peer is therefore checked several times, after pauses that double from downPauseFirst to
// downPauseLast.
const (
	downPauseFirst = time.Millisecond
	downPauseLast  = 512 * time.Millisecond
)

// suspect checks in the background whether a troupe peer that has closed a stream is down, and if so calls
// Raft.ReportDown.
func (p *peer) suspect() {
	if !p.isTroupe.Load() || !p.suspected.CompareAndSwap(false, true) {
		return
	}
	p.t.tasks.Go(func() {
		defer p.suspected.Store(false)
		for wait := downPauseFirst; wait <= downPauseLast && actors.Pause(p.ctx, wait) == nil; wait *= 2 {
			if p.disconnected() && p.refusesAll() && p.disconnected() {
				p.t.raft.ReportDown(p.id)
				return
			}
		}
	})
}

func (p *peer) disconnected() bool {
	_, reached := p.status.reached()
	return !reached && p.writers[codec.Messages].Load() == nil && p.writers[codec.Appends].Load() == nil
}

// refusesAll reports whether every URL of the peer refuses connections. A timeout, or an error from DNS, TLS or an
// HTTP proxy, does not count, because it does not show that the peer's process is gone.
func (p *peer) refusesAll() bool {
	ctx, cancel := context.WithTimeout(p.ctx, dialTimeoutDefault)
	defer cancel()
	urls := p.urls.all()
	for _, base := range urls {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, base+pathProbing, nil)
		if err != nil {
			return false
		}
		resp, err := p.t.streams.RoundTrip(req)
		if err == nil {
			resp.Body.Close()
		}
		if op, ok := errors.AsType[*net.OpError](err); !ok || op.Op != "dial" || !errors.Is(err, syscall.ECONNREFUSED) {
			return false
		}
	}
	return len(urls) > 0
}
