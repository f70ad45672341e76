//go:build !unix

package kv

import "io"

// readable reports whether a read is known not to wait, which takes poll(2).
func readable(io.Reader) bool { return false }
