package gateway

import (
	"context"
	"sync"
	"time"
)

// requireLeader returns ErrNoLeader for a call that asked for a leader when there is none. A leadership transfer leaves
// every member without a leader for a moment, so it waits briefly unless the leader has been missing for long.
func (s *Server) requireLeader(ctx context.Context) error {
	deadline := time.Now().Add(transferWait)
	for s.cfg.Raft.Status().Leader == 0 {
		if s.leaderless.Load() || time.Now().After(deadline) {
			return ErrNoLeader
		}
		select {
		case <-time.After(leaderPoll):
		case <-ctx.Done():
			return ErrNoLeader
		}
	}
	return nil
}

// setLeaderless updates the gRPC health service, so that clients that check it leave a member without a quorum.
func (s *Server) setLeaderless(leaderless bool) {
	if s.leaderless.Swap(leaderless) != leaderless {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.showHealth()
	}
}

// leaderWatch ends the streams that asked for a leader when there has been none for some election timeouts: a member
// that is cut off would otherwise keep its watchers for ever. One goroutine serves all streams.
type leaderWatch struct {
	mu      sync.Mutex
	streams map[*context.CancelCauseFunc]struct{}
	done    chan struct{}
}

func newLeaderWatch(raft Raft, period time.Duration, stop <-chan struct{}, leaderless func(bool)) *leaderWatch {
	w := &leaderWatch{streams: make(map[*context.CancelCauseFunc]struct{}), done: make(chan struct{})}
	go func() {
		defer close(w.done)
		ticker := time.NewTicker(period)
		defer ticker.Stop()
		misses := 0
		for {
			select {
			case <-stop:
				return
			case <-ticker.C:
			}
			if raft.Status().Leader != 0 {
				misses = 0
				leaderless(false)
				ticker.Reset(period)
				continue
			}
			if misses++; misses >= leaderMissesMax {
				leaderless(true)
				w.endAll()
				ticker.Reset(leaderPoll) // to serve again as soon as there is a leader
			}
		}
	}()
	return w
}

// register adds a stream; the result takes it out again.
func (w *leaderWatch) register(end context.CancelCauseFunc) (remove func()) {
	key := &end
	w.mu.Lock()
	w.streams[key] = struct{}{}
	w.mu.Unlock()
	return func() {
		w.mu.Lock()
		delete(w.streams, key)
		w.mu.Unlock()
	}
}

func (w *leaderWatch) endAll() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for end := range w.streams {
		(*end)(ErrNoLeader)
	}
}

// wait waits until the goroutine has ended; the stop channel must be closed.
func (w *leaderWatch) wait() { <-w.done }
