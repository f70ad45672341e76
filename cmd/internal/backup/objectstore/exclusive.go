package objectstore

import (
	"context"
	"errors"
)

// Exclusive reports whether only one of several concurrent calls of Create can succeed. It finds that out by creating
// an object twice, so data must be the same in all calls with that name.
func Exclusive(ctx context.Context, s Store, name string, data []byte) (bool, error) {
	for range 2 {
		err := s.Create(ctx, name, data)
		if err != nil && !errors.Is(err, ErrExists) {
			return false, err
		}
		// After a retry, Create takes an object with the same data for its own, so only the server's response tells.
		b, isBucket := s.(*bucket)
		if isBucket && b.enforced.Load() || !isBucket && err != nil {
			return true, nil
		}
	}
	return false, nil
}
