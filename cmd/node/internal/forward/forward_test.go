package forward

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"troupe/proto"
	"troupe/raftactor"
)

var (
	errRefused   = errors.New("refused")
	errNotLeader = errors.New("not leader")
)

// leadership is who member 1 takes for the leader.
type leadership struct {
	atomic.Uint64
	reign context.Context
	end   context.CancelFunc
}

// change may be called once.
func (l *leadership) change(to uint64) {
	if l.Swap(to) != to {
		l.end()
	}
}

// newForwarder returns the forwarder of member 1 and its view of who leads.
func newForwarder(first uint64) (*Forwarder, *leadership) {
	leader := new(leadership)
	leader.reign, leader.end = context.WithCancel(context.Background())
	leader.Store(first)
	members := &proto.Membership{Members: []proto.Member{{ID: 1}, {ID: 2, PeerURLs: []string{"frozen"}},
		{ID: 3, PeerURLs: []string{"down", "up"}}, {ID: 4, PeerURLs: []string{"down"}}}}
	return New(Config{
		Calls:      new(atomic.Int64),
		Status:     func() *proto.RaftStatus { return &proto.RaftStatus{Member: 1, Leader: proto.MemberID(leader.Load())} },
		Membership: func() *proto.Membership { return members },
		Timeout:    3*retryPause - time.Millisecond, CallsMax: 2,
		WhileLeader: func(ctx context.Context, id proto.MemberID) (context.Context, context.CancelFunc) {
			ctx, cancel := context.WithCancel(ctx)
			if uint64(id) == first {
				context.AfterFunc(leader.reign, cancel)
			}
			return ctx, cancel
		},
	}), leader
}

// recorded returns a call that notes its attempts. The first local one finds the member not ready to lead.
func recorded(attempts *[]string) Call {
	return Call{
		NotLeader: errNotLeader,
		Local: func(context.Context) error {
			again := slices.Contains(*attempts, "local")
			*attempts = append(*attempts, "local")
			if again {
				return errRefused
			}
			return errNotLeader
		},
		Remote: func(ctx context.Context, url string) error {
			*attempts = append(*attempts, url)
			switch url {
			case "up":
				return nil
			case "frozen":
				<-ctx.Done()
			}
			return errRefused
		},
	}
}

func TestDo(t *testing.T) {
	for name, c := range map[string]struct {
		first, then uint64
		attempts    []string
		err         error
	}{
		"frozen leader replaced":    {2, 3, []string{"frozen", "down", "up"}, nil},
		"this member elected":       {2, 1, []string{"frozen", "local", "local"}, errRefused},
		"waits for an election":     {0, 3, []string{"down", "up"}, nil},
		"no leader":                 {2, 0, []string{"frozen"}, raftactor.ErrNoLeader},
		"frozen leader stays":       {2, 2, []string{"frozen"}, raftactor.ErrTimeout},
		"pauses between attempts":   {4, 4, []string{"down", "down", "down"}, raftactor.ErrTimeout},
		"leader not a known member": {9, 9, nil, raftactor.ErrTimeout},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f, leader := newForwarder(c.first)
				time.AfterFunc(time.Millisecond, func() { leader.change(c.then) })
				var attempts []string
				if err := f.Do(t.Context(), recorded(&attempts)); !errors.Is(err, c.err) || !slices.Equal(attempts, c.attempts) {
					t.Errorf("%v after %v, want %v after %v", err, attempts, c.err, c.attempts)
				}
			})
		})
	}
}

func TestDo_StartsWithTheURLThatWorked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, _ := newForwarder(3)
		var attempts []string
		for range 3 {
			if err := f.Do(t.Context(), recorded(&attempts)); err != nil {
				t.Fatal(err)
			}
		}
		if want := []string{"down", "up", "up", "up"}; !slices.Equal(attempts, want) {
			t.Errorf("attempts %v, want %v", attempts, want)
		}
	})
}

func TestDo_BoundsCallsAndEndsWithTheCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, _ := newForwarder(2)
		ctx, cancel := context.WithCancelCause(t.Context())
		attempts := make([][]string, 10)
		var calls sync.WaitGroup
		for i := range attempts {
			calls.Go(func() {
				if err := f.Do(ctx, recorded(&attempts[i])); !errors.Is(err, raftactor.ErrStopped) {
					t.Errorf("got %v, want the context's cause", err)
				}
			})
		}
		synctest.Wait()
		if running := len(slices.Concat(attempts...)); running != f.cfg.CallsMax {
			t.Errorf("%d calls run at once", running)
		}
		cancel(raftactor.ErrStopped)
		calls.Wait()
	})
}

func TestDo_WarnsOncePerPeriodUnlessTheLoggerIsSilenced(t *testing.T) {
	for want, level := range []zerolog.Sampler{zerolog.RandomSampler(0), nil} {
		synctest.Test(t, func(t *testing.T) {
			var log strings.Builder
			f, _ := newForwarder(2)
			f.cfg.Log = zerolog.New(&log).Sample(level)
			f = New(f.cfg)
			for range 2 {
				if err := f.Do(t.Context(), recorded(new([]string))); !errors.Is(err, raftactor.ErrTimeout) {
					t.Fatal(err)
				}
			}
			if got := strings.Count(log.String(), "timed out"); got != want {
				t.Errorf("%d warnings, want %d", got, want)
			}
		})
	}
}

func TestDo_ADetachedMemberSearchesForTheLeaderOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, _ := newForwarder(4)
		f.cfg.Detached = func() bool { return true }
		var attempts []string
		err := errors.Join(f.Do(t.Context(), recorded(&attempts)), f.Do(t.Context(), recorded(&attempts)))
		if got := strings.Join(attempts, " "); err != nil || got != "frozen down up up" {
			t.Errorf("%s: %v", got, err)
		}
	})
}
