package admission

import (
	"sync"
	"sync/atomic"
	"time"
)

const (
	// An upload counts as stalled if no upload on its connection has made progress for connectionSilenceMax, or if the
	// upload itself has made none for uploadSilenceMax. The second limit is longer, because hundreds of uploads may take
	// turns on a slow link.
	connectionSilenceMax = 5 * time.Second
	uploadSilenceMax     = 40 * time.Second
	// searchInterval is the minimum time between two searches for stalled uploads, so that a flood of rejections does not
	// scan all uploads each time.
	searchInterval = 100 * time.Millisecond
	// releaseWaitMax limits the wait for the handlers of interrupted uploads to release their memory. These handlers only
	// need CPU time to do that.
	releaseWaitMax = time.Second

	// Copies is the number of copies of a request that are in memory while it is decoded: the received bytes, and the
	// decoded message.
	Copies = 2

	// stalledKind is the label, in logs and metrics, for stalled uploads that were ended to free memory for other
	// requests.
	stalledKind = "stalled_upload"
)

// uploads tracks the large requests that are still arriving. The handlers share it directly, like the counters in
// Limits, and do not go through the actor. Otherwise the decision to reject a call would queue behind the flood that
// makes the rejection necessary.
type uploads struct {
	epoch time.Time

	mu         sync.Mutex
	open       map[*Upload]struct{}
	nextSearch time.Duration
	// ending counts the uploads that have been interrupted, but have not called End yet. The last of them closes ended,
	// and sets it to nil.
	ending int
	ended  chan struct{}
}

func (all *uploads) now() time.Duration { return time.Since(all.epoch) }

// Upload is a large request that is still arriving. While memory is free, an upload may take any time. When memory is
// short, stalled uploads are interrupted before any other request is rejected.
type Upload struct {
	reservation *Reservation
	interrupt   func()
	// length is the announced size of the request. received is the part of length that has been charged.
	length, received int64
	advanced         atomic.Int64 // the time of the last progress, as a value of uploads.now
}

// Track registers an upload whose memory the caller charges itself. interrupt is called if the upload has stalled while
// memory is short. It must not block, and must cause a call of End. It is never called after End.
func (r *Reservation) Track(interrupt func()) *Upload {
	u := &Upload{reservation: r, interrupt: interrupt}
	u.noteProgress()
	all := &r.session.gateway.uploads
	all.mu.Lock()
	defer all.mu.Unlock()
	all.open[u] = struct{}{}
	return u
}

// Announce is like Track, for a request of known length whose memory is charged by Upload.Grow. It returns the same
// errors as Admit if the whole request is not expected to fit.
//
// Announce rejects early because a client interleaves the frames of its calls. Of 1,000 concurrent puts of 1 MB, most
// would otherwise be rejected only after half of their bytes had been sent. An announcement takes no memory, so it
// counts only against its own connection.
func (r *Reservation) Announce(length int64, interrupt func()) (*Upload, error) {
	s, p := r.session, &r.session.gateway.pool
	fits := s.gateway.findSpace(func() bool {
		announced := s.announced.Load() + Copies*length
		held := s.requestBytes.Load() + announced
		// A connection that holds very little is always accepted here, because Grow can use the reserve for it.
		return p.free()-announced >= headroom(held, p.forMessages()) || held <= allowanceBytes
	})
	if !fits {
		return nil, r.refuse(Copies * length)
	}
	s.announced.Add(Copies * length)
	u := r.Track(interrupt)
	u.length = length
	return u, nil
}

// Grow records that bytes of the request have arrived in total. It charges them, and the copy that decoding will make.
// It returns the same errors as Admit.
func (u *Upload) Grow(bytes int64) error {
	s := u.reservation.session
	u.noteProgress()
	s.announced.Add(Copies * (u.received - bytes))
	s.gateway.pool.arriving.Add(bytes - u.received)
	u.received = bytes
	return u.reservation.admit(Copies*bytes, bytes, uploadHeadroom)
}

// uploadHeadroom returns how much memory must stay free when more of an upload, a large request that is still arriving,
// is charged. It demands less free memory than Announce does for a new upload. Otherwise, in a flood, new uploads would
// keep taking the memory that half-finished uploads need, and none would finish.
func uploadHeadroom(held, whole int64) int64 { return headroom(held, whole) * 2 / 3 }

// End unregisters the upload, and reports whether it was interrupted. If so, End also releases the upload's memory. It
// must be called exactly once.
func (u *Upload) End() (interrupted bool) {
	s := u.reservation.session
	s.announced.Add(Copies * (u.received - u.length))
	s.gateway.pool.arriving.Add(-u.received)
	all := &s.gateway.uploads
	all.mu.Lock()
	defer all.mu.Unlock()
	_, open := all.open[u]
	if open {
		delete(all.open, u)
		return false
	}
	u.reservation.Release()
	all.ending--
	if all.ending == 0 {
		close(all.ended)
		all.ended = nil
	}
	return true
}

func (u *Upload) noteProgress() {
	s := u.reservation.session
	now := int64(s.gateway.uploads.now())
	u.advanced.Store(now)
	s.uploaded.Store(now)
}

func (u *Upload) stalled(now time.Duration) bool {
	return now-time.Duration(u.reservation.session.uploaded.Load()) >= connectionSilenceMax ||
		now-time.Duration(u.advanced.Load()) >= uploadSilenceMax
}

// endStalledUploads interrupts the stalled uploads, and waits up to releaseWaitMax until they have released their
// memory.
func (g *Gateway) endStalledUploads() {
	count, ended := g.uploads.interruptStalled()
	if count > 0 {
		g.rejected.WithLabelValues(stalledKind).Add(float64(count))
		g.warnLimit(stalledKind, g.pool.capacity.Load()).Int("requests", count).
			Msg("memory is short, ending the requests that their clients have stopped sending")
	}
	if ended != nil {
		select {
		case <-ended:
		case <-time.After(releaseWaitMax):
		}
	}
}

// interruptStalled interrupts the stalled uploads, and returns their number. ended is closed once all interrupted
// uploads have ended, and is nil if there are none.
func (all *uploads) interruptStalled() (count int, ended <-chan struct{}) {
	all.mu.Lock()
	defer all.mu.Unlock()
	now := all.now()
	if now < all.nextSearch {
		return 0, all.ended
	}
	all.nextSearch = now + searchInterval
	for u := range all.open {
		if u.stalled(now) {
			delete(all.open, u)
			u.interrupt()
			count++
		}
	}
	if count > 0 && all.ending == 0 {
		all.ended = make(chan struct{})
	}
	all.ending += count
	return count, all.ended
}
