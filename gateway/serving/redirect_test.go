package serving

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"troupe/proto"
	"troupe/raftactor"
)

type namedCall struct {
	grpc.ServerTransportStream
	method string
}

func (c namedCall) Method() string { return c.method }

func clientCall(t *testing.T, method string, pairs ...string) context.Context {
	ctx := metadata.NewIncomingContext(t.Context(), metadata.Pairs(pairs...))
	return grpc.NewContextWithServerTransportStream(ctx, namedCall{method: method})
}

// troubledRaft has its status, and answers no read, until a time.
type troubledRaft struct {
	status proto.RaftStatus
	until  time.Time
}

func (r troubledRaft) Status() *proto.RaftStatus {
	if time.Now().Before(r.until) {
		return &r.status
	}
	return &proto.RaftStatus{Member: 1, Leader: 2}
}

func (r troubledRaft) ReadIndex(ctx context.Context) (proto.Index, error) {
	if r.Status().DiskStalledTicks > 0 {
		return 0, raftactor.ErrDiskStalled
	}
	select {
	case <-ctx.Done():
		return 0, ctx.Err()
	case <-time.After(time.Until(r.until)):
		return 1, nil
	}
}

func TestLinearize_FailsEarlyOnlyForAClientThatFollowsAndHasSomewhereToGo(t *testing.T) {
	const outage = 4200 * time.Millisecond // between two pauses of a waiting call
	led := proto.RaftStatus{Member: 1, Leader: 2}
	lost, behind := Readiness{Ready: true, QuorumLost: true}, Readiness{Ready: true, Behind: true}
	for name, c := range map[string]struct {
		readiness        Readiness
		raft             proto.RaftStatus
		needed, full     bool // every quorum needs this member; its disk is full
		clientv3, others error
	}{
		"cut off":            {readiness: lost, clientv3: raftactor.ErrTimeout},
		"no quorum anywhere": {readiness: lost, needed: true},
		"alone":              {readiness: Readiness{Alone: true}, clientv3: ErrTryElsewhere},
		"first to start":     {readiness: Readiness{Alone: true}, needed: true},
		"behind":             {readiness: behind, raft: led, clientv3: ErrTryElsewhere},
		"behind, one of two": {readiness: behind, raft: led, needed: true, clientv3: ErrTryElsewhere},
		"full":               {readiness: behind, raft: led, full: true, clientv3: ErrTryElsewhere, others: ErrTryElsewhere},
		"detached": {readiness: Readiness{Ready: true, Behind: true, QuorumLost: true, Detached: true}, needed: true,
			clientv3: ErrTryElsewhere, others: ErrTryElsewhere},
		"stops for damage": {readiness: Readiness{Ready: true, Behind: true, Stopping: true}, needed: true,
			clientv3: ErrTryElsewhere, others: ErrTryElsewhere},
		"stalled disk": {readiness: lost, raft: proto.RaftStatus{Leader: 2, DiskStalledTicks: 70},
			clientv3: raftactor.ErrDiskStalled},
	} {
		synctest.Test(t, func(t *testing.T) {
			read := func(want error, method string, pairs ...string) {
				s := New(Config{Raft: troubledRaft{c.raft, time.Now().Add(outage)}, WhileLeader: noChange,
					ElectionTimeout: time.Second, RequestTimeout: 7 * time.Second,
					OthersMayHaveQuorum: func() bool { return !c.needed }, DatabaseFull: func() bool { return c.full },
					WaitApplied: func(ctx context.Context, _ proto.Index) error {
						time.Sleep(time.Second)
						return ctx.Err()
					}})
				s.Publish(c.readiness)
				defer time.AfterFunc(outage, s.setReady).Stop()
				err := s.Linearize(clientCall(t, method, pairs...), func() {})
				if !errors.Is(err, want) {
					t.Errorf("%s: %s with %q: %v, want %v", name, method, pairs, err, want)
				}
			}
			read(c.clientv3, "/etcdserverpb.KV/Range", "client-api-version", "3.7")
			read(c.others, "/etcdserverpb.KV/Range")
			read(c.others, "/etcdserverpb.KV/RangeStream", "client-api-version", "3.7")
			refusal := c.clientv3
			if refusal != nil {
				refusal = ErrTryElsewhere // the only error after which clientv3 repeats these
			}
			read(refusal, "/etcdserverpb.KV/Txn", "client-api-version", "3.7")
			read(refusal, "/etcdserverpb.Auth/Authenticate", "client-api-version", "3.7")
			read(c.others, "/v3lockpb.Lock/Lock", "client-api-version", "3.7")
		})
	}
}

func TestRedirectWhenBehind_EndsAStreamThatItHadKeptOnceWaitingCannotHelp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(Config{Raft: troubledRaft{}, ElectionTimeout: time.Second})
		watch, end := context.WithCancelCause(clientCall(t, "/etcdserverpb.Watch/Watch"))
		defer s.RedirectWhenBehind(watch, end)()
		for _, r := range []Readiness{{Ready: true, Behind: true}, {}, {Behind: true}, {Behind: true, Detached: true}} {
			s.Publish(r)
			time.Sleep(time.Minute)
			if errors.Is(context.Cause(watch), ErrTryElsewhere) != r.Detached {
				t.Errorf("%+v: %v", r, context.Cause(watch))
			}
		}
	})
}

func TestAwaitReady_HoldsOtherClientsForEverOnlyIfNoMemberCanServe(t *testing.T) {
	for elsewhere, want := range map[bool]time.Duration{true: connectTimeout, false: time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			s := New(Config{Raft: troubledRaft{until: time.Now().Add(time.Hour)}, ElectionTimeout: time.Second,
				OthersMayHaveQuorum: func() bool { return elsewhere }})
			s.Publish(Readiness{Alone: true})
			defer time.AfterFunc(time.Minute, s.setReady).Stop()
			began := time.Now()
			err := s.AwaitReady(clientCall(t, "/etcdserverpb.KV/Put"), func() bool { return false })
			if time.Since(began) != want || errors.Is(err, ErrTryElsewhere) != elsewhere {
				t.Errorf("%v after %v, want an end after %v", err, time.Since(began), want)
			}
		})
	}
}
