package sockets

import (
	"net"
	"time"
)

// deadliner is a TCP or Unix listener.
type deadliner interface{ SetDeadline(time.Time) error }

// lent is a listener whose Close only interrupts Accept.
type lent struct{ net.Listener }

func (l lent) Close() error { return l.Listener.(deadliner).SetDeadline(time.Unix(1, 0)) }

// Lend returns the listener for a server that ends before the socket does. Connections that arrive after its Close wait
// in the backlog. Call Reclaim when that server no longer accepts.
func (s *Socket) Lend() net.Listener { return lent{s.Listener} }

// Reclaim makes the socket accept again.
func (s *Socket) Reclaim() error { return s.Listener.(deadliner).SetDeadline(time.Time{}) }
