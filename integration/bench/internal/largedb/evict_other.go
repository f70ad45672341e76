//go:build !linux

package largedb

import "errors"

func evict(string) error { return errors.ErrUnsupported }

func evictMapped(int, string) error { return errors.ErrUnsupported }
