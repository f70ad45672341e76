package sockets

import (
	"net"
	"time"
)

// deadliner is a TCP or Unix listener.
type deadliner interface{ SetDeadline(time.Time) error }

// lent wraps a listener so that Close interrupts Accept but leaves the socket open.
type lent struct{ net.Listener }

func (l lent) Close() error { return l.Listener.(deadliner).SetDeadline(time.Unix(1, 0)) }

// Lend returns a listener for a temporary server, such as the server that runs before the data directory is open.
// Closing that listener leaves the socket bound, so connections that arrive afterwards wait in the kernel's backlog.
// Call Reclaim once the temporary server has stopped accepting.
func (s *Socket) Lend() net.Listener { return lent{s.Listener} }

// Reclaim lets the socket accept connections again after the listener from Lend was closed.
func (s *Socket) Reclaim() error { return s.Listener.(deadliner).SetDeadline(time.Time{}) }
