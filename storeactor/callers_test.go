package storeactor

import (
	"testing"

	"golang.org/x/sync/errgroup"

	"troupe/storeactor/internal/storetest"
)

func TestClient_ACrowdOfHashesAndDefragmentationsWaits(t *testing.T) {
	s := newBoltStore(t, Config{})
	s.fill("key", 2, 1<<10)
	var all errgroup.Group
	for range 6 * callersMax {
		all.Go(func() error { return s.Defragment(s.ctx) })
		all.Go(func() error {
			_, err := s.HashKV(s.ctx, 0)
			return err
		})
	}
	storetest.NoError(t, all.Wait())
}
