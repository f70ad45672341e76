package admission

import (
	"context"
	"time"
)

// A connection's large lists take turns, from being read until they have been written.
//
// They share one socket, and gRPC spreads its writes over all streams. Fifty lists that advance together would all end
// when the last does, and be in memory at once. With three at a time the socket is as busy, but the median list ends in
// half the time.
//
// A client may leave one list unread while it waits for another, and a proxy's clients know nothing of each other. So
// turns only count while they move. If none has begun for listTurnMax, all lists that wait go on.
const (
	listTurns   = 3
	listTurnMax = time.Second
)

// listRound is the turns of one connection, until none has begun for listTurnMax.
type listRound struct {
	// free has a value for each turn that no list holds.
	free chan struct{}
	// over is closed by timer.
	over  <-chan struct{}
	timer *time.Timer
}

func newListRound() *listRound {
	ctx, end := context.WithCancel(context.Background())
	round := &listRound{free: make(chan struct{}, listTurns), over: ctx.Done(), timer: time.AfterFunc(listTurnMax, end)}
	for range listTurns {
		round.free <- struct{}{}
	}
	return round
}

func (s *Session) currentListRound() *listRound {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.lists != nil {
		select {
		case <-s.lists.over:
		default:
			return s.lists
		}
	}
	s.lists = newListRound()
	return s.lists
}

// AwaitListTurn waits until the connection has few other large lists under way. The caller has reserved what it has
// read so far. The turn ends when that reservation is released. It fails with the context's cause.
func (r *Reserver) AwaitListTurn(ctx context.Context) error {
	next := r.reservation()
	round := r.session.currentListRound()
	select {
	case <-round.free:
		round.timer.Reset(listTurnMax)
		r.session.mu.Lock()
		defer r.session.mu.Unlock()
		next.turn = round.free
	case <-round.over:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	return nil
}
