package admission

import (
	"sync"
	"sync/atomic"
	"time"
)

const (
	// An upload is stalled if none on its connection has advanced for connectionSilenceMax, or itself for
	// uploadSilenceMax. The second is longer, because on a slow link hundreds may take turns.
	connectionSilenceMax = 5 * time.Second
	uploadSilenceMax     = 40 * time.Second
	// searchInterval keeps a flood of refusals from searching all uploads each time.
	searchInterval = 100 * time.Millisecond
	// releaseWaitMax bounds the wait for the handlers of interrupted uploads, which only need a processor.
	releaseWaitMax = time.Second

	// Copies is how often a request is in memory while it is decoded: as it has arrived, and as a message.
	Copies = 2

	// stalledKind names the uploads that were ended for others.
	stalledKind = "stalled_upload"
)

// uploads are the large requests that are arriving. Like the counters of Limits they are shared by the handlers,
// because the decision to refuse a call cannot queue behind the flood that causes it.
type uploads struct {
	epoch time.Time

	mu         sync.Mutex
	open       map[*Upload]struct{}
	nextSearch time.Duration
	// ending counts the interrupted uploads that have not ended yet. The last of them closes ended, and makes it nil.
	ending int
	ended  chan struct{}
}

func (all *uploads) now() time.Duration { return time.Since(all.epoch) }

// Upload is a large request that is arriving. It may take any time while memory is free. Once it has stalled, it is
// interrupted before anybody is refused.
type Upload struct {
	reservation *Reservation
	interrupt   func()
	// length is the announced size, and received the part of it that is charged.
	length, received int64
	advanced         atomic.Int64 // by uploads.now
}

// Track begins an upload whose caller does the charging. interrupt must not wait, and must lead to End. It is not
// called after End.
func (r *Reservation) Track(interrupt func()) *Upload {
	u := &Upload{reservation: r, interrupt: interrupt}
	u.noteProgress()
	all := &r.session.gateway.uploads
	all.mu.Lock()
	defer all.mu.Unlock()
	all.open[u] = struct{}{}
	return u
}

// Announce is Track for a request of known length, which is charged by Upload.Grow. It fails as Admit does.
//
// An announcement takes no memory, so it counts against nobody but its own connection. A client sends the frames of its
// calls in turn: of 1,000 puts of 1 MB, most would otherwise be refused only when half sent.
func (r *Reservation) Announce(length int64, interrupt func()) (*Upload, error) {
	s, p := r.session, &r.session.gateway.pool
	fits := s.gateway.findSpace(func() bool {
		announced := s.announced.Load() + Copies*length
		held := s.requestBytes.Load() + announced
		return p.free()-announced >= headroom(held, p.forMessages()) || held <= allowanceBytes // Grow asks the reserve
	})
	if !fits {
		return nil, r.refuse(Copies * length)
	}
	s.announced.Add(Copies * length)
	u := r.Track(interrupt)
	u.length = length
	return u, nil
}

// Grow charges the first bytes of the request, and the copy that decoding will make. It fails as Admit does.
func (u *Upload) Grow(bytes int64) error {
	s := u.reservation.session
	u.noteProgress()
	s.announced.Add(Copies * (u.received - bytes))
	s.gateway.pool.arriving.Add(bytes - u.received)
	u.received = bytes
	return u.reservation.admit(Copies*bytes, bytes, uploadHeadroom)
}

// uploadHeadroom is less than an announcement needs. Otherwise, in a flood, new uploads would keep taking the memory of
// those that are half done, and none would finish.
func uploadHeadroom(held, whole int64) int64 { return headroom(held, whole) * 2 / 3 }

// End reports whether the upload was interrupted, and has then released its memory. It must be called once.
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

// endStalledUploads returns when their memory is free.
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

// interruptStalled also returns uploads.ended.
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
