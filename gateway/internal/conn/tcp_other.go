//go:build !linux

package conn

import "net"

// unsent returns 0: the state of the send queue is used on Linux only.
func unsent(net.Conn) int64 { return 0 }
