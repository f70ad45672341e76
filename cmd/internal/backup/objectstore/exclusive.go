package objectstore

import (
	"context"
	"errors"
)

// Exclusive reports whether only one of several concurrent calls of Create can succeed. It finds that out by creating
// an object twice, so data must be the same in all calls with that name. Each call asks anew: Ceph 16 stops
// enforcing the condition when versioning is turned on.
func Exclusive(ctx context.Context, s Store, name string, data []byte) (bool, error) {
	b, isBucket := s.(*bucket)
	var before int64
	if isBucket {
		before = b.enforced.Load()
	}
	for range 2 {
		err := s.Create(ctx, name, data)
		if err != nil && !errors.Is(err, ErrExists) {
			return false, err
		}
		// After a retry, Create takes an object with the same data for its own, so only the server's response tells.
		if isBucket && b.enforced.Load() > before || !isBucket && err != nil {
			return true, nil
		}
	}
	return false, nil
}
