//go:build !linux

package conn

import (
	"net"
	"time"
)

// The state of the send queue and TCP_USER_TIMEOUT are used on Linux only.

func unsent(net.Conn) int64 { return 0 }

func inFlight(net.Conn) bool { return false }

func setUserTimeout(net.Conn, time.Duration) bool { return false }
