package pager

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
)

// store serves sorted pairs. Its revision is the number of requests so far.
type store struct {
	pb.KVClient
	pairs     []*mvccpb.KeyValue
	revisions []int64
	failure   error
}

func (s *store) add(count, size int) *store {
	value := make([]byte, size)
	for range count {
		s.pairs = append(s.pairs, &mvccpb.KeyValue{Key: fmt.Appendf(nil, "%08d", len(s.pairs)), Value: value})
	}
	return s
}

func (s *store) Range(_ context.Context, r *pb.RangeRequest, o ...grpc.CallOption) (*pb.RangeResponse, error) {
	if s.failure != nil {
		return nil, s.failure
	}
	s.revisions = append(s.revisions, r.Revision)
	first, _ := slices.BinarySearchFunc(s.pairs, r.Key, func(p *mvccpb.KeyValue, key []byte) int {
		return bytes.Compare(p.Key, key)
	})
	count := int64(len(s.pairs) - first)
	page := &pb.RangeResponse{
		Header: &pb.ResponseHeader{Revision: int64(len(s.revisions))},
		Kvs:    s.pairs[first:][:min(count, r.Limit)], Count: count, More: count > r.Limit,
	}
	if proto.Size(page) > o[0].(grpc.MaxRecvMsgSizeCallOption).MaxRecvMsgSize {
		return nil, errors.New("grpc: received message larger than max")
	}
	return page, nil
}

func (s *store) pager(keys Range) *Pager {
	return New(Source{KV: s, ResponseBytesMax: math.MaxInt32}, keys)
}

func take(t *testing.T, p *Pager, most int) (pairs []*mvccpb.KeyValue) {
	t.Helper()
	for pair, err := range p.All(t.Context()) {
		if err != nil {
			t.Fatal(err)
		}
		pairs = append(pairs, pair)
		if len(pairs) == most {
			break
		}
	}
	return pairs
}

func TestPagesAreFewAndBoundedWhenValuesGrow(t *testing.T) {
	s := new(store).add(50_000, 256).add(20, 1<<20).add(1, 2*pageBytesMax).add(100, 0)
	p := s.pager(Prefix(""))
	var got []*mvccpb.KeyValue
	for !p.Done() {
		page, err := p.Next(t.Context())
		if err != nil || len(page.Kvs) > 1 && proto.Size(page) > pageBytesMax {
			t.Fatalf("a page of %d bytes: %v", proto.Size(page), err)
		}
		got = append(got, page.Kvs...)
	}
	if !slices.Equal(got, s.pairs) || p.Total() != int64(len(got)) || len(s.revisions) > 100 {
		t.Errorf("%d of %d keys in %d requests", len(got), p.Total(), len(s.revisions))
	}
}

func TestResumesAtTheFirstPagesRevision(t *testing.T) {
	s := new(store).add(1000, 1)
	keys := Prefix("")
	first := s.pager(keys)
	got := take(t, first, 100)
	keys.Key = After(got[99].Key)
	keys.Revision = first.Revision()
	got = append(got, take(t, s.pager(keys), math.MaxInt)...)
	if !slices.Equal(got, s.pairs) || !slices.Equal(slices.Compact(s.revisions), []int64{0, 1}) {
		t.Errorf("%d keys at the revisions %v", len(got), s.revisions)
	}
}

func TestUnpinnedPagesAreTheLatest(t *testing.T) {
	s := new(store).add(1000, 1)
	take(t, s.pager(Range{Unpinned: true}), math.MaxInt)
	if slices.Max(s.revisions) != 0 {
		t.Errorf("it has read the revisions %v", s.revisions)
	}
}

func TestFailuresEndTheCallAndLoseNoKey(t *testing.T) {
	for _, failure := range []error{rpctypes.ErrGRPCCompacted, rpctypes.ErrGRPCRequestTooLarge} {
		s := (&store{failure: failure}).add(100, 1)
		p := s.pager(Prefix(""))
		if _, err := p.Next(t.Context()); !errors.Is(err, rpctypes.Error(failure)) {
			t.Errorf("got %v, want %v", err, failure)
		}
		s.failure = nil
		if got := take(t, p, math.MaxInt); !slices.Equal(got, s.pairs) {
			t.Errorf("%d keys after %v", len(got), failure)
		}
	}
}

// link delays each page by a fixed time, and by that for its bytes.
type link struct {
	*store
	fixed          time.Duration
	bytesPerSecond int
	timeouts       int
}

func (l *link) Range(ctx context.Context, r *pb.RangeRequest, o ...grpc.CallOption) (*pb.RangeResponse, error) {
	page, err := l.store.Range(ctx, r, o...)
	select {
	case <-time.After(l.fixed + time.Duration(proto.Size(page))*time.Second/time.Duration(l.bytesPerSecond)):
		return page, err
	case <-ctx.Done():
		l.timeouts++
		return nil, ctx.Err()
	}
}

func (l *link) pager() *Pager {
	return New(Source{KV: l, ResponseBytesMax: math.MaxInt32, Timeout: 5 * time.Second}, Prefix(""))
}

func TestPagesFitTheTimeoutAndStayFew(t *testing.T) {
	const megabit = 125_000
	for name, c := range map[string]struct {
		link                     link
		requestsMax, timeoutsMax int
	}{
		"large values at 8 Mbit/s": {link{store: new(store).add(100, 100_000), bytesPerSecond: 8 * megabit}, 7, 0},
		"small values at 2 Mbit/s": {link{store: new(store).add(40_000, 150), bytesPerSecond: 2 * megabit}, 30, 0},
		"values that grow at 2 Mbit/s": {
			link{store: new(store).add(30_000, 10).add(10_000, 1000), bytesPerSecond: 2 * megabit}, 40, 2},
		"a member that counts for 3 s": {
			link{store: new(store).add(100_000, 100), fixed: 3 * time.Second, bytesPerSecond: 1000 * megabit}, 20, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := &c.link
				got := take(t, l.pager(), math.MaxInt)
				if !slices.Equal(got, l.pairs) || len(l.revisions) > c.requestsMax || l.timeouts > c.timeoutsMax {
					t.Errorf("%d of %d keys in %d requests, with %d timeouts", len(got), len(l.pairs), len(l.revisions), l.timeouts)
				}
			})
		})
	}
}

func TestASilentMemberEndsTheRead(t *testing.T) {
	for keysBefore, timeoutsWanted := range map[int]int{1: 1, 30_000: 3} {
		synctest.Test(t, func(t *testing.T) {
			l := &link{store: new(store).add(50_000, 1), bytesPerSecond: math.MaxInt32}
			p := l.pager()
			take(t, p, keysBefore)
			l.fixed = time.Hour
			if _, err := p.Next(t.Context()); !errors.Is(err, context.DeadlineExceeded) || l.timeouts != timeoutsWanted {
				t.Errorf("after %d keys: %v, after %d timeouts", keysBefore, err, l.timeouts)
			}
		})
	}
}

func TestTooLarge(t *testing.T) {
	for err, want := range map[error]bool{
		nil:                                  false,
		rpctypes.ErrRequestTooLarge:          true,
		rpctypes.ErrGRPCTooManyOps:           true,
		rpctypes.ErrLeaseTTLTooLarge:         false,
		rpctypes.ErrNoSpace:                  false,
		errors.New("http2: frame too large"): false,

		errors.New("trying to send message larger than max (9 vs. 8)"):                 true,
		errors.New("the changes of this write are too large for this member's memory"): true,
	} {
		if TooLarge(err) != want {
			t.Errorf("TooLarge(%v) is not %t", err, want)
		}
	}
}
