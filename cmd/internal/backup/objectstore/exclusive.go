package objectstore

import (
	"context"
	"errors"
)

// Exclusive reports whether s enforces conditional writes, so that only one of several concurrent Create calls for a
// name can succeed. It tests this by creating the object name twice. All calls with the same name must therefore pass
// the same data.
//
// The result is not cached, because it can change: Ceph 16 stops enforcing the condition when versioning is turned on.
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
		// For a bucket, count the server's rejections instead of looking at err. After a retry, Create treats an existing
		// object with the same data as its own, and returns nil.
		if isBucket && b.enforced.Load() > before || !isBucket && err != nil {
			return true, nil
		}
	}
	return false, nil
}
