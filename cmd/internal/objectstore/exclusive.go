package objectstore

import (
	"context"
	"errors"
)

// Exclusive reports whether only one of several concurrent calls of Create can succeed. It finds that out by creating
// an object twice, so data must be the same in all calls with that name.
func Exclusive(ctx context.Context, s Store, name string, data []byte) (bool, error) {
	for range 2 {
		if err := s.Create(ctx, name, data); errors.Is(err, ErrExists) {
			b, isBucket := s.(*bucket)
			return !isBucket || !b.unconditional.Load(), nil
		} else if err != nil {
			return false, err
		}
	}
	return false, nil
}
