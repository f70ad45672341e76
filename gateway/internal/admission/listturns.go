package admission

import (
	"context"
	"time"
)

// These constants make the large Range responses ("lists") of one connection take turns. At most listTurns lists are in
// progress at once, each from being read until it has been written.
//
// The lists share one socket, and gRPC spreads its writes over all streams. Fifty lists that advance together would all
// be in memory at once, and would all finish at the very end. With three at a time, the socket is just as busy, but the
// median list finishes in half the time.
//
// Strict turns could block forever: a client may leave one list unread while it waits for another, and the clients
// behind a proxy are independent of each other. So if no list has begun its turn for listTurnMax, all waiting lists
// proceed.
const (
	listTurns   = 3
	listTurnMax = time.Second
)

// listRound hands out the turns for the large Range responses of one connection. A round ends when no turn has begun
// for listTurnMax.
type listRound struct {
	// free holds one value for each turn that is not taken.
	free chan struct{}
	// over is closed when timer fires, which ends the round.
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

// AwaitListTurn waits until fewer than listTurns other large Range responses are in progress on the connection, or
// until none has begun for listTurnMax. The caller must have reserved memory for what it has read so far. The turn ends
// when that reservation is released. If ctx ends first, AwaitListTurn returns the context's cause.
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
