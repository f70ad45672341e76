package admission

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
)

// beginUpload returns an upload that ends when it is interrupted, and counts that.
func beginUpload(s *Session, length int64, interrupted *atomic.Int64) (u *Upload, err error) {
	r := s.Reservation(Request)
	u, err = r.Announce(length, func() {
		interrupted.Add(1)
		go u.End()
	})
	return u, err
}

func TestUpload_AnAnnouncementCountsOnlyAgainstItsConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGateway(Config{Bytes: 96 * mib})
		for range 10 {
			s, begun := g.newSession(nil), 0
			for range 100 {
				if _, err := beginUpload(s, mib, nil); err == nil {
					begun++
				}
			}
			surplus := g.pool.free() - s.announced.Load() - headroom(s.announced.Load(), 96*mib)
			if surplus < 0 || surplus > 2*Copies*mib || g.pool.free() != 96*mib {
				t.Fatalf("%d uploads have begun, and %d bytes are free", begun, g.pool.free())
			}
		}
	})
}

func TestUpload_AStalledOneGoesFirstAndOnlyInAShortage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGateway(Config{Bytes: 96 * mib})
		var silent, slow, forgotten atomic.Int64
		proxy := g.newSession(nil)
		stalled, errStalled := beginUpload(g.newSession(nil), 31*mib, &silent)
		if err := errors.Join(errStalled, stalled.Grow(30*mib)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Hour)
		moving, errMoving := beginUpload(proxy, mib, &slow)
		_, errForgotten := beginUpload(proxy, mib, &forgotten)
		if err := errors.Join(errMoving, errForgotten); err != nil || silent.Load() != 0 {
			t.Fatalf("without a shortage: %v, %d interrupted", err, silent.Load())
		}
		if held := fill(g.local, &g.Limits.Streams) * streamBytes; held < 63*mib || silent.Load() != 1 {
			t.Errorf("a stream was refused at %d bytes, with %d uploads interrupted", held, silent.Load())
		}
		for _, want := range []int64{0, 1} {
			time.Sleep(uploadSilenceMax / 2)
			err := moving.Grow((want + 1) * 16 * kib)
			fill(g.local, &g.Limits.Streams)
			if err != nil || slow.Load() != 0 || forgotten.Load() != want {
				t.Errorf("on a slow connection: %v; interrupted: %d moving, %d stalled", err, slow.Load(), forgotten.Load())
			}
		}
	})
}

// Each client sends a frame in turn, and begins again as soon as it is refused.
func TestUpload_SomeOfACrowdFinish(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGateway(Config{Bytes: 64 * mib})
		crowd := make([]*Upload, 1000)
		for range mib / (16 * kib) {
			for i, u := range crowd {
				if u == nil {
					u, _ = beginUpload(g.newSession(nil), mib, nil)
				}
				if u != nil && u.Grow(u.received+16*kib) != nil {
					u.End()
					u = nil
				}
				crowd[i] = u
			}
		}
		finished := 0
		for _, u := range crowd {
			if u != nil && u.received == u.length {
				finished++
			}
		}
		if finished < 40/Copies || g.pool.free() < uploadHeadroom(Copies*mib, 64*mib)-mib {
			t.Errorf("%d have finished, and %d bytes are free", finished, g.pool.free())
		}
	})
}

type closedClient struct{ Client }

func (closedClient) Kept() bool  { return false }
func (closedClient) Keep() error { return net.ErrClosed }

func TestEnter_AClientThatHasLeftIsNoRefusal(t *testing.T) {
	g := newGateway(Config{Bytes: gib})
	err := g.newSession(closedClient{}).Enter(&g.Limits.Requests)
	refusals := testutil.ToFloat64(g.rejected.WithLabelValues(halfOpenKind))
	if !errors.Is(err, context.Canceled) || refusals != 0 {
		t.Errorf("%v, %v refusals", err, refusals)
	}
}
