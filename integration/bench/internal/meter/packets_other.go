//go:build !linux

package meter

import "errors"

// PacketsSent needs Linux.
func PacketsSent(int, []int) (int64, error) { return 0, errors.ErrUnsupported }
