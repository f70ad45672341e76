package admission

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// lists are large lists on one connection, which have each read a part and asked for a turn.
type lists struct {
	all   []*Reserver
	began chan int
}

func beginLists(t *testing.T, s *Session, count int) lists {
	l := lists{began: make(chan int, count)}
	for i := range count {
		list := &Reserver{gateway: s.gateway, kind: Response, session: s}
		l.all = append(l.all, list)
		list.Try(mib, mib)
		go func() {
			if list.AwaitListTurn(t.Context()) == nil {
				l.began <- i
			}
		}()
		synctest.Wait()
	}
	return l
}

func (l lists) wantBegun(t *testing.T, when string, want ...int) {
	t.Helper()
	synctest.Wait()
	var got []int
	for len(l.began) > 0 {
		got = append(got, <-l.began)
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		t.Errorf("%s: lists %v have begun, want %v", when, got, want)
	}
}

func TestListTurns_PassInOrderWhenAListIsWrittenOrGivenUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(gib)
		l := beginLists(t, w.open(), 6)
		l.wantBegun(t, "at first", 0, 1, 2)
		beginLists(t, w.open(), 1).wantBegun(t, "on another connection", 0)
		unsent := l.all[1].Take(2 * mib)
		time.Sleep(listTurnMax * 3 / 4)
		l.wantBegun(t, "while it is unsent")
		unsent.Release()
		l.wantBegun(t, "when it is written", 3)
		time.Sleep(listTurnMax * 3 / 4)
		l.all[0].Release()
		l.wantBegun(t, "when one is given up", 4)
	})
}

func TestListTurns_UnreadListsDelayOthersOnlyOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newWorld(gib).open()
		l := beginLists(t, s, 7)
		l.wantBegun(t, "at first", 0, 1, 2)
		time.Sleep(listTurnMax)
		l.wantBegun(t, "when no turn has moved", 3, 4, 5, 6)
		beginLists(t, s, 4).wantBegun(t, "afterwards", 0, 1, 2)
	})
}

func TestListTurns_ACallerMayLeave(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newWorld(gib).open()
		beginLists(t, s, listTurns)
		ctx, cancel := context.WithTimeout(t.Context(), listTurnMax/2)
		defer cancel()
		list := Reserver{gateway: s.gateway, kind: Response, session: s}
		if err := list.AwaitListTurn(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v", err)
		}
	})
}
