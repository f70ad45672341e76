//go:build long

package doublefaults

import (
	"cmp"
	"context"
	"os"
	"sync"
	"syscall"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/clustertest"
)

const (
	// marker begins the value that is damaged. No client reads it.
	marker    = "a value that rots"
	syncDelay = 150 * time.Millisecond
)

// plantMarker stores the value on a page of its own, which each hash reads anew.
func (r *round) plantMarker() {
	value := append([]byte(marker), make([]byte, os.Getpagesize())...)
	clustertest.Retry(r.t, "plant the marker", func(ctx context.Context) error {
		_, err := r.damaged.API.Put(ctx, &pb.PutRequest{Key: []byte("marker"), Value: value})
		return err
	})
}

// injectDamage changes a byte in the database of the running member, and makes the member read it.
func (r *round) injectDamage() {
	r.damaged.DamageValue(r.t, []byte(marker))
	r.isDamaged = true
}

func (r *round) injectFault() {
	r.faultLasts = true
	if r.fault == behind {
		r.Isolate(r.faulty...)
	}
	for _, m := range r.faulty {
		switch r.fault {
		case down:
			m.Kill(r.t)
		case slow:
			m.SetSyncDelay(syncDelay)
		case lost:
			r.lose(m)
		}
	}
}

func (r *round) lose(m *clustertest.Member) {
	m.Kill(r.t)
	must(r.t, os.RemoveAll(m.Dir))
}

// endFault does not wait for the members, which may find no quorum. A slow member stays slow.
func (r *round) endFault() {
	r.faultLasts = false
	if r.fault == behind {
		r.Heal()
	}
	if r.fault == down {
		for _, m := range r.faulty {
			m.Launch(r.t)
		}
	}
}

func (r *round) injectEnding() {
	switch r.ending {
	case othersLost:
		for _, m := range r.sound {
			r.lose(m)
		}
	case damagedCrashes:
		r.damaged.Signal(syscall.SIGKILL)
		r.damaged.ExitCode(r.t)
		r.crashed = true
	}
}

// writeGap ends early if the damaged member has rightly left, and no quorum remains.
func (r *round) writeGap() {
	put := func(ctx context.Context) error {
		_, err := r.sound[0].API.Put(ctx, &pb.PutRequest{Key: []byte("filler"), Value: make([]byte, 300)})
		return err
	}
	// A key that does not exist fills the WAL, and not the database.
	bulk := func(ctx context.Context) error {
		_, err := r.sound[0].API.DeleteRange(ctx, &pb.DeleteRangeRequest{Key: make([]byte, 1<<20)})
		return err
	}
	switch r.gap {
	case small:
		r.repeat(1, 20, put)
	case large:
		r.repeat(21, 250, put)
	case snapshot:
		r.repeat(4, 50, put)
	case purged:
		r.repeat(4, 50, put)
		r.repeat(35, 2, bulk) // more than a segment
		r.repeat(4, 50, put)  // a snapshot releases that segment
	}
}

// repeat makes a call in so many batches, each of which has so many at once.
func (r *round) repeat(batches, calls int, call func(context.Context) error) {
	for range batches {
		r.demand("write the gap", func(ctx context.Context) error {
			var callers sync.WaitGroup
			errs := make([]error, calls)
			for i := range errs {
				callers.Go(func() { errs[i] = call(ctx) })
			}
			callers.Wait()
			return cmp.Or(errs...)
		})
	}
}
