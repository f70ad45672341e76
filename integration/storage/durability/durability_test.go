//go:build slow

package durability

import (
	"bytes"
	"context"
	"flag"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"troupe/integration/harness"
	"troupe/integration/internal/history"
)

var (
	roundsFlag = flag.Int("durability.rounds", 0, "kill -9 rounds; 0: TROUPE_DURABILITY_ROUNDS, or the short form")
	seedFlag   = flag.Uint64("durability.seed", 0, "chooses the requests and the moments of the kills")
)

const (
	roundsShort = 4
	killSoonest = 50 * time.Millisecond
	killLatest  = 1200 * time.Millisecond
)

func isCompacted(err error) bool {
	return status.Code(err) == codes.OutOfRange
}

func rounds() int {
	if *roundsFlag > 0 {
		return *roundsFlag
	}
	if n, err := strconv.Atoi(os.Getenv("TROUPE_DURABILITY_ROUNDS")); err == nil && n > 0 {
		return n
	}
	return roundsShort
}

func TestDurability_KillNineLosesNothingThatWasAcknowledged(t *testing.T) {
	// Small settings make the rare things frequent: snapshots of the log, compaction in several steps.
	s := harness.Start(t, harness.Options{Args: []string{"--snapshot-count=500", "--compaction-batch-limit=50"}})
	calls, done := history.NewRecorder(history.Options{}), &tally{}
	// The lazy watch resumes only now and then, so that compactions overtake it.
	watch, lazy := newWatcher(s, calls), newWatcher(s, calls)
	for round := 0; round < rounds() && !t.Failed(); round++ {
		hash := runRound(t, s, calls, done, watch, round)
		s.Start(t)
		head := verify(t, s, calls, done, hash)
		resume(t, watch, head)
		resume(t, newWatcher(s, calls), head)
		if round%3 == 2 {
			resume(t, lazy, head)
		}
	}
	verdict := calls.Check()
	if err := verdict.Err(); err != nil {
		t.Fatal(err)
	}
	if !done.enough() || verdict.Unknown == 0 {
		t.Errorf("the load was too small to prove anything: %v", verdict.Succeeded)
	}
	t.Logf("%v; compacted %d, %d gaps", verdict, done.compacted, lazy.gaps)
}

// runRound runs the load and a watch, kills the server at a random moment, and gives the last hash seen before.
func runRound(t *testing.T, s *harness.Server, calls *history.Recorder, done *tally, watch *watcher,
	round int) *pb.HashKVResponse {
	t.Helper()
	ctx := harness.Context(t, time.Minute)
	l := &load{calls: calls, done: done, server: s, round: round}
	watched, hashed := make(chan struct{}), make(chan *pb.HashKVResponse, 1)
	go func() { defer close(watched); watch.follow(ctx, 0) }()
	go func() { hashed <- hashUntilDead(ctx, s) }()
	loaded := make(chan struct{})
	go func() { defer close(loaded); l.run(ctx) }()
	random := rand.New(rand.NewPCG(*seedFlag+uint64(round), clientCount))
	time.Sleep(killSoonest + time.Duration(random.Int64N(int64(killLatest-killSoonest))))
	// On a slow machine the last round makes up for the load that the others had no time for.
	for round == rounds()-1 && !done.enough() && ctx.Err() == nil {
		time.Sleep(killSoonest)
	}
	l.killed.Store(true)
	s.Signal(9)
	<-loaded
	s.ExitCode(t)
	<-watched
	for _, err := range l.errors {
		t.Errorf("round %d: %v", round, err)
	}
	return <-hashed
}

// hashUntilDead asks for the hash of the newest revision until the server is gone, and gives the last answer.
func hashUntilDead(ctx context.Context, s *harness.Server) (last *pb.HashKVResponse) {
	conn, err := s.Dial()
	if err != nil {
		return nil
	}
	defer conn.Close()
	for {
		r, err := pb.NewMaintenanceClient(conn).HashKV(ctx, &pb.HashKVRequest{})
		if err != nil {
			return last
		}
		if r.HashRevision > r.CompactRevision {
			last = r
		}
	}
}

// verify reads the restarted server's keys, leases and history for the checker, and gives the server's revision.
func verify(t *testing.T, s *harness.Server, calls *history.Recorder, done *tally, hash *pb.HashKVResponse) int64 {
	t.Helper()
	ctx := harness.Context(t, time.Minute)
	conn := s.Conn(t)
	recorded := calls.Conn("reader", "", conn)
	all, err := pb.NewKVClient(recorded).Range(ctx, &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}})
	if err != nil {
		t.Fatalf("range after restart: %v", err)
	}
	// An acknowledged compaction is still in force.
	request := &pb.RangeRequest{Key: []byte{0}, Revision: max(done.compacted-1, 0), Limit: 1}
	if _, err := pb.NewKVClient(recorded).Range(ctx, request); err != nil && !isCompacted(err) {
		t.Errorf("range at revision %d: %v", request.Revision, err)
	}
	verifyLeases(ctx, t, recorded, done.leases, all)
	verifyHash(ctx, t, conn, hash)
	return all.Header.Revision
}

// resume lets a watch go on where it was, up to the server's revision.
func resume(t *testing.T, watch *watcher, head int64) {
	t.Helper()
	watch.follow(harness.Context(t, time.Minute), head)
	if watch.last < head {
		t.Errorf("watch resumed to revision %d, the server is at %d", watch.last, head)
	}
}

// verifyLeases requires that each lease has time left, and knows the keys that name it.
func verifyLeases(ctx context.Context, t *testing.T, conn grpc.ClientConnInterface, leases []int64,
	all *pb.RangeResponse) {
	t.Helper()
	attached := map[int64][][]byte{}
	for _, kv := range all.Kvs {
		attached[kv.Lease] = append(attached[kv.Lease], kv.Key)
	}
	for _, id := range leases {
		r, err := pb.NewLeaseClient(conn).LeaseTimeToLive(ctx, &pb.LeaseTimeToLiveRequest{ID: id, Keys: true})
		if r.GetTTL() <= 0 || !slices.EqualFunc(r.Keys, attached[id], bytes.Equal) {
			t.Errorf("lease %d with the keys %q is %v, %v", id, attached[id], r, err)
		}
	}
}

// verifyHash compares the hash of a revision before and after the kill. A compaction between the two hides it.
func verifyHash(ctx context.Context, t *testing.T, conn *grpc.ClientConn, before *pb.HashKVResponse) {
	t.Helper()
	if before == nil {
		return
	}
	request := &pb.HashKVRequest{Revision: before.HashRevision}
	after, err := pb.NewMaintenanceClient(conn).HashKV(ctx, request)
	if isCompacted(err) {
		return
	}
	if err != nil {
		t.Errorf("HashKV at revision %d: %v", before.HashRevision, err)
	} else if after.CompactRevision == before.CompactRevision && after.Hash != before.Hash {
		t.Errorf("HashKV at revision %d was %d before the kill and is %d after it",
			before.HashRevision, before.Hash, after.Hash)
	}
}
