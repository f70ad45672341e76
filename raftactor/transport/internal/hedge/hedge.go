// Package hedge keeps a dead connection in the pool from delaying a request. A firewall or NAT that has forgotten a
// connection drops its packets, and TCP reports that only after minutes.
//
// If a request may be repeated and its response is late on a reused connection, the request is also sent on a new
// connection, and the first response wins. The first attempt continues meanwhile, so a wrong guess costs a connection
// but no time. On a lossy link the new connection can hang too, so further attempts follow, each after twice the
// previous wait.
package hedge

import (
	"context"
	"io"
	"net/http"
	"net/http/httptrace"
	"slices"
	"sync"
	"time"
)

const (
	// margin is added to twice the host's usual response time, and the sum is the time after which a response is late.
	// The margin covers one TCP retransmission, and the factor of two covers a leader that has to contact its quorum
	// first.
	margin = 250 * time.Millisecond
	// samplesKept is how many response times are kept for each host. The fastest of them counts as the host's usual
	// response time.
	samplesKept = 4
	// hostsMax bounds the hosts whose response times are kept.
	hostsMax = 256
	// headerRepeatable is the header by which net/http recognizes a request that may be sent twice. With a nil value,
	// the header itself is not sent.
	headerRepeatable = "Idempotency-Key"
)

// Allow marks a request as safe to send twice. A request with a body must have GetBody set.
func Allow(req *http.Request) { req.Header[headerRepeatable] = nil }

// Sender is an http.Transport, or works like one.
type Sender interface {
	http.RoundTripper
	CloseIdleConnections()
}

// Transport is an http.RoundTripper. It is safe for concurrent use.
type Transport struct {
	pool, fresh Sender

	mu      sync.Mutex
	samples map[string][]time.Duration
}

// New returns a Transport that sends a request's first attempt through pool, and further attempts through fresh.
// fresh must open a new connection for each request. A request with Close set goes straight to fresh, which is how a
// request that must not be sent twice avoids a dead connection.
func New(pool, fresh Sender) *Transport {
	return &Transport{pool: pool, fresh: fresh, samples: map[string][]time.Duration{}}
}

// RoundTrip implements http.RoundTripper.
func (t *Transport) RoundTrip(req *http.Request) (*http.Response, error) {
	if req.Close {
		return t.fresh.RoundTrip(req)
	}
	if _, allowed := req.Header[headerRepeatable]; !allowed {
		return t.pool.RoundTrip(req)
	}
	ctx, cancel := context.WithCancel(req.Context())
	r := &race{t: t, connected: make(chan bool), ended: make(chan outcome), decided: make(chan struct{})}
	response, err := r.run(req.WithContext(ctx))
	if err != nil {
		cancel()
		return nil, err
	}
	response.Body = cancelOnClose{response.Body, cancel}
	return response, nil
}

// CloseIdleConnections closes pooled connections and cancels dials that no request waits for.
func (t *Transport) CloseIdleConnections() {
	t.pool.CloseIdleConnections()
	t.fresh.CloseIdleConnections()
}

// resendAfter returns how long a response may take on a reused connection before the request is sent again.
func (t *Transport) resendAfter(host string) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	if samples := t.samples[host]; len(samples) > 0 {
		return margin + 2*slices.Min(samples)
	}
	return margin
}

func (t *Transport) observe(host string, took time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	samples, known := t.samples[host]
	if !known && len(t.samples) == hostsMax {
		clear(t.samples)
	}
	if len(samples) == samplesKept {
		samples = slices.Delete(samples, 0, 1)
	}
	t.samples[host] = append(samples, took)
}

// race coordinates the parallel attempts of one request.
type race struct {
	t *Transport
	// connected receives a value each time the first attempt gets a connection. The value is true for a reused
	// connection.
	connected chan bool
	ended     chan outcome
	// decided is closed when run has returned.
	decided chan struct{}
}

type outcome struct {
	first    bool
	response *http.Response
	err      error
}

// run returns the first response, or an error once no attempt is left. The caller ends the other attempts through the
// request's context.
func (r *race) run(req *http.Request) (*http.Response, error) {
	defer close(r.decided)
	go r.attempt(req, true)
	var late <-chan time.Time
	var wait time.Duration
	for running := 1; ; {
		select {
		case reused := <-r.connected:
			late = nil
			if reused {
				wait = r.t.resendAfter(req.URL.Host)
				late = time.After(wait)
			}
		case <-late:
			if again, err := rewind(req); err == nil {
				running++
				go r.attempt(again, false)
			}
			wait *= 2
			late = time.After(wait)
		case o := <-r.ended:
			running--
			if o.err == nil || running == 0 {
				return o.response, o.err
			}
			if o.first {
				late = nil // the caller must learn of the failure, and may try another URL
			}
		}
	}
}

func (r *race) attempt(req *http.Request, first bool) {
	via, began := r.t.fresh, time.Now()
	if first {
		via = r.t.pool
	}
	trace := &httptrace.ClientTrace{GotConn: func(info httptrace.GotConnInfo) {
		began = time.Now() // connecting is not part of the response time
		if first {
			select {
			case r.connected <- info.Reused:
			case <-r.decided:
			}
		}
	}}
	response, err := via.RoundTrip(req.WithContext(httptrace.WithClientTrace(req.Context(), trace)))
	if err == nil {
		r.t.observe(req.URL.Host, time.Since(began))
	}
	select {
	case r.ended <- outcome{first, response, err}:
	case <-r.decided:
		if err == nil {
			_ = response.Body.Close() // another attempt has won
		}
	}
}

// rewind returns a copy of a request with an unread body.
func rewind(req *http.Request) (again *http.Request, err error) {
	again = req.Clone(req.Context())
	if req.GetBody != nil {
		again.Body, err = req.GetBody()
	}
	return again, err
}

type cancelOnClose struct {
	io.ReadCloser
	cancel context.CancelFunc
}

func (c cancelOnClose) Close() error {
	defer c.cancel()
	return c.ReadCloser.Close()
}
