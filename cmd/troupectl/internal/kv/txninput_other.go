//go:build !unix

package kv

import "io"

// readable always returns false on this platform. Finding out whether a read would block needs poll(2).
func readable(io.Reader) bool { return false }
