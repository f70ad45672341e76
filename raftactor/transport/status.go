package transport

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"
)

// status tracks whether a peer is reachable, which means that a stream from the peer is open, or that the last
// pipeline request to it succeeded.
type status struct {
	log     *limitedLog
	metrics *peerMetrics
	since   atomic.Pointer[time.Time] // nil while the peer is unreachable
	tried   atomic.Bool               // an attempt to reach the peer has succeeded or failed
	// unresolved means that the last attempt failed to resolve the peer's host name.
	unresolved atomic.Bool

	mu      sync.Mutex
	streams int
}

func (s *status) reached() (time.Duration, bool) {
	if since := s.since.Load(); since != nil {
		return time.Since(*since), true
	}
	return 0, false
}

func (s *status) streamOpened()         { s.update(1, false, nil) }
func (s *status) streamEnded(err error) { s.update(-1, false, err) }
func (s *status) posted()               { s.update(0, true, nil) }
func (s *status) failed(err error)      { s.update(0, false, err) }

func (s *status) update(streams int, posted bool, cause error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.streams += streams
	was, is := s.since.Load() != nil, s.streams > 0 || posted
	switch {
	case is && !was:
		s.metrics.active.Set(1)
		s.log.change(zerolog.InfoLevel, "active").Msg("peer became active")
		s.since.Store(new(time.Now()))
	case was && !is:
		s.metrics.active.Set(0)
		s.metrics.disconnects.Inc()
		if !errors.Is(cause, context.Canceled) {
			s.log.change(zerolog.WarnLevel, "inactive").Err(describeClose(cause)).
				Msg("peer became inactive (message send to peer failed)")
		}
		s.since.Store(nil)
	}
	_, unresolved := errors.AsType[*net.DNSError](cause)
	s.unresolved.Store(unresolved)
	s.tried.Store(true)
}
