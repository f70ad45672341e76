package storeactor

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/storeactor/internal/storetest"
)

func TestLimitMemory_EmptiesTheCacheAndOutlastsAnInstall(t *testing.T) {
	s := newBoltStore(t, Config{})
	read := func(key string) {
		t.Helper()
		_, err := s.Range(s.ctx, &pb.RangeRequest{Key: []byte(key)})
		storetest.NoError(t, err)
	}
	s.LimitMemory(1 << 20)
	s.fill("old", 1, 1000)
	if held := s.LimitMemory(1 << 20); held < 1000 {
		t.Errorf("%d bytes are held after a put", held)
	}
	if held := s.LimitMemory(0); held != 0 {
		t.Errorf("%d bytes are held without a cache", held)
	}
	read("old")
	s.install(newLeader(t).snapshotFor(s))
	read("new")
	if held := s.LimitMemory(1 << 20); held != 0 {
		t.Errorf("the cache of the snapshot took %d bytes", held)
	}
	read("new")
	if held := s.LimitMemory(1 << 20); held == 0 {
		t.Error("the cache stays empty after its bound has risen")
	}
}

func TestCache_ShrinksWhileNobodyReads(t *testing.T) {
	const value, unread, all = 10_000, 25_000, 1 << 30
	for _, limit := range []int64{0, unread} {
		s, answered := newStage(t, func(c *Config) { c.UnreadCacheBytes = limit }), 0
		for period := range 2 {
			for i := range 10 {
				s.apply(s.batch(&answered, storetest.PutOf(fmt.Sprint(period, i), value)))
			}
			s.run()
			s.clock.Advance(cacheAgePeriod)
			s.run()
			held := s.client.LimitMemory(all)
			if limit == 0 && held < 10*value || limit > 0 && (held > unread || held < unread-2*value) {
				t.Errorf("with a limit of %d, the cache holds %d bytes after period %d", limit, held, period)
			}
		}
	}
}

// Otherwise each of its readers would hold a copy.
func TestCache_TakesALargeValueThatIsReadAlthoughItIsFull(t *testing.T) {
	const bound, large = 8 << 20, 800_000
	s := newBoltStore(t, Config{})
	s.fill("large", 1, large)
	for i := range 2 * bound / 100_000 {
		s.fill(fmt.Sprint("k", i), 1, 100_000)
	}
	s.sum() // commits, so that the values are only in the database
	s.LimitMemory(bound)
	read := func(q *pb.RangeRequest) {
		_, err := s.Range(s.ctx, q)
		storetest.NoError(t, err)
	}
	read(&pb.RangeRequest{Key: []byte("k"), RangeEnd: []byte("l")})
	get := func() { read(&pb.RangeRequest{Key: []byte("large")}) }
	get()
	const gets = 100
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for range gets {
		get()
	}
	runtime.ReadMemStats(&after)
	if each := (after.TotalAlloc - before.TotalAlloc) / gets; each > large/2 {
		t.Errorf("a get allocates %d bytes", each)
	}
}

// The clock stands still, so no commit here waits for the checkpoint interval.
func TestLimitQueue_ALoweredBoundHoldsWritesUntilTheCommit(t *testing.T) {
	s := newStalledStore(t, 64<<20, false)
	for range 8 {
		s.put(1 << 20)
	}
	s.LimitQueue(4 << 20)
	s.release()
	for range 16 {
		s.put(1 << 20)
		if unwritten := s.State().Unwritten; unwritten > 6<<20 {
			t.Fatalf("%d bytes are unwritten", unwritten)
		}
	}
}

func TestLimitQueue_ZeroPassesOneWriteForEachCommit(t *testing.T) {
	s := newStage(t)
	s.client.LimitQueue(0)
	answered := 0
	for range 2 {
		s.apply(s.batch(&answered, storetest.PutOf("a", 1)))
		s.run()
	}
	if answered != 1 {
		t.Fatalf("%d were answered before a commit", answered)
	}
	s.checkpoint(1, 2)
	s.run()
	if answered != 2 {
		t.Fatalf("%d were answered after it", answered)
	}
}

func TestLimitQueue_ARaisedBoundDoesNotFillTheBackendsMailbox(t *testing.T) {
	const credit = 64 << 10
	s := newStalledStore(t, credit, false)
	s.LimitQueue(16 * credit)
	for range 8 {
		s.put(credit)
	}
	if lane := s.backendLane(); lane.Rejected > 0 || lane.Fill() >= 1 {
		t.Errorf("%d of %d bytes, %d refused", lane.Bytes, lane.Bound.Bytes, lane.Rejected)
	}
}

// boundedCall is a context that ends reads beyond a size.
type boundedCall struct {
	context.Context
	bytesMax int
}

var errBeyondBound = errors.New("beyond the bound")

func (c boundedCall) Loaded(bytes int) error {
	if bytes > c.bytesMax {
		return errBeyondBound
	}
	return nil
}

func TestMeter_EndsAReadThatLoadsTooMuch(t *testing.T) {
	s := newBoltStore(t, Config{})
	for i := range 30 {
		s.fill(fmt.Sprint("k", i), 1, 110<<10)
	}
	all := func(target pb.RangeRequest_SortTarget) *pb.RangeRequest {
		return &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}, SortTarget: target, SortOrder: pb.RangeRequest_DESCEND}
	}
	for _, target := range []pb.RangeRequest_SortTarget{pb.RangeRequest_KEY, pb.RangeRequest_MOD, pb.RangeRequest_VALUE} {
		for bytesMax, want := range map[int]error{2 << 20: errBeyondBound, 4 << 20: nil} {
			if _, err := s.Range(boundedCall{s.ctx, bytesMax}, all(target)); !errors.Is(err, want) {
				t.Errorf("sorted by %v, within %d bytes: %v", target, bytesMax, err)
			}
		}
	}
	read := &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: all(pb.RangeRequest_KEY)}}
	twice := &pb.TxnRequest{Success: []*pb.RequestOp{read, read}}
	if _, err := s.Txn(boundedCall{s.ctx, 4 << 20}, twice); !errors.Is(err, errBeyondBound) {
		t.Errorf("two ranges that each fit: %v", err)
	}
}

// fullAccount has nothing free.
type fullAccount struct{ held int64 }

func (*fullAccount) Overdraw(int64) bool  { return false }
func (*fullAccount) Take(int64) bool      { return false }
func (a *fullAccount) Charge(bytes int64) { a.held += bytes }
func (a *fullAccount) Return(bytes int64) { a.held -= bytes }

func TestDeletion_IsChargedUntilItsCommitAndNeverWaits(t *testing.T) {
	s := newStage(t)
	account := new(fullAccount)
	s.client.LimitResponses(account)
	answered := 0
	s.apply(s.batch(&answered, storetest.PutOf(strings.Repeat("k", chargedBytesMin), 1),
		&pb.InternalRaftRequest{DeleteRange: &pb.DeleteRangeRequest{Key: []byte("a"), RangeEnd: []byte("z")}}))
	s.run()
	if answered != 2 || account.held < chargedBytesMin {
		t.Fatalf("%d writes are answered, and %d bytes charged", answered, account.held)
	}
	s.checkpoint(2, 3)
	s.run()
	if account.held != 0 {
		t.Errorf("%d bytes stay charged", account.held)
	}
}
