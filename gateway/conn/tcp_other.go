//go:build !linux

package conn

import (
	"net"
	"time"
)

// unsent returns 0: the state of the send queue is used on Linux only.
func unsent(net.Conn) int64 { return 0 }

// roundTrip returns 0: TCP's estimate is used on Linux only.
func roundTrip(net.Conn) time.Duration { return 0 }
