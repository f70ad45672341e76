package history

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"troupe/proto"
)

// example is a history, and the guarantee that it breaks, if any.
type example struct {
	name   string
	breaks Guarantee
	write  func(*script)
}

var keyExamples = []example{
	{"writes and reads", "", func(s *script) {
		s.put("a", "1", 2)
		s.swap(2, "2", true, 3)
		s.swap(2, "3", false, 3)
		s.delete("a", 4)
		s.list(4, kv("b", "2", 3))
		s.events(kv("a", "1", 2), kv("a", "2", 2, 3), kv("b", "2", 3), gone("a", 4))
	}},
	{"a failed write is applied late, or never", "", func(s *script) {
		s.put("a", "old", left)
		s.put("a", "lost", timedOut)
		s.put("a", "new", 2)
		s.events(kv("a", "new", 2), kv("a", "old", 2, 3))
	}},
	{"without a watch, failed writes explain what a read finds", "", func(s *script) {
		s.put("a", "1", 2)
		s.put("b", "1", 3)
		s.delete("a", left)
		s.put("b", "unseen", left)
		s.put("b", "2", 6)
		s.list(6, kv("b", "2", 3, 5, 6))
	}},
	{"a repeated transaction is applied once", "", func(s *script) {
		s.swap(0, "1", true, left)
		s.swap(0, "1", false, 2)
		s.list(2, kv("a", "1", 2), kv("b", "1", 2))
	}},
	{"500 overlapping reads", "", func(s *script) {
		s.put("a", "1", 2)
		for range 500 {
			s.list(1).begin = 0
		}
	}},
	{"stale read", Serializability, func(s *script) {
		s.put("a", "1", 2)
		s.list(1)
	}},
	{"read older than an event", Serializability, func(s *script) {
		s.put("a", "1", left)
		s.events(kv("a", "1", 2))
		s.list(1)
	}},
	{"swap despite a mismatch", Serializability, func(s *script) {
		s.put("a", "1", 2)
		s.swap(1, "2", true, 3)
	}},
	{"no swap despite a match", Serializability, func(s *script) {
		s.put("a", "1", 2)
		s.swap(2, "2", false, 2)
	}},
	{"half of a transaction", Serializability, func(s *script) {
		s.swap(0, "1", true, left)
		s.list(2, kv("a", "1", 2))
	}},
	{"read from the future", Serializability, func(s *script) {
		s.put("a", "1", left)
		s.list(1, kv("a", "1", 2))
	}},
	{"deletion of an absent key", Serializability, func(s *script) { s.delete("a", 2) }},
	{"lost put", Durability, func(s *script) {
		s.put("a", "1", 2)
		s.list(2)
	}},
	{"lost put before a gap", Durability, func(s *script) {
		s.put("a", "1", 2)
		s.put("b", "1", left)
		s.list(3, kv("b", "1", 3))
	}},
	{"older value", Durability, func(s *script) {
		s.put("a", "1", 2)
		s.put("a", "2", 3)
		s.list(3, kv("a", "1", 2))
	}},
	{"lost deletion", Durability, func(s *script) {
		s.put("a", "1", 2)
		s.delete("a", 3)
		s.list(3, kv("a", "1", 2))
	}},
	{"revision made twice", Durability, func(s *script) {
		s.put("a", "1", 2)
		s.put("b", "1", 2)
	}},
	{"revision of another write", Durability, func(s *script) {
		s.put("b", "1", left)
		s.put("a", "1", 2)
		s.events(kv("b", "1", 2))
	}},
	{"lost compaction", Durability, func(s *script) {
		s.put("a", "1", 2)
		s.compact(2, 2)
		s.list(2).request.(*pb.RangeRequest).Revision = 1
	}},
	{"acknowledged write applied twice", AtMostOnce, func(s *script) {
		s.put("a", "1", 2)
		s.events(kv("a", "1", 2), kv("a", "1", 2, 3))
	}},
	{"failed write applied twice", AtMostOnce, func(s *script) {
		s.put("a", "1", left)
		s.events(kv("a", "1", 2), kv("a", "1", 2, 3))
	}},
	{"deletion applied twice", AtMostOnce, func(s *script) {
		s.put("a", "1", 2)
		s.delete("a", left)
		s.put("a", "2", 4)
		s.events(kv("a", "1", 2), gone("a", 3), kv("a", "2", 4), gone("a", 5))
	}},
	{"a version too many", AtMostOnce, func(s *script) {
		s.put("a", "1", 3)
		s.list(3, kv("a", "1", 2, 3))
	}},
	{"refused write applied", AtMostOnce, func(s *script) {
		s.put("a", "1", "etcdserver: too many requests")
		s.events(kv("a", "1", 2))
	}},
	{"changed value", RightResponse, func(s *script) {
		s.put("a", "1", 2)
		s.list(2, kv("a", "x", 2))
	}},
	{"version 0", RightResponse, func(s *script) {
		s.put("a", "1", 2)
		changed := kv("a", "1", 2)
		changed.Version = 0
		s.list(2, changed)
	}},
	{"deletion with a lease", RightResponse, func(s *script) {
		s.put("a", "1", 2)
		s.delete("a", 3)
		s.events(kv("a", "1", 2), leased(1, gone("a", 3)))
	}},
	{"previous value of another key", RightResponse, func(s *script) {
		s.swap(0, "1", true, 2)
		put := s.put("a", "2", 3)
		put.request.(*pb.PutRequest).PrevKv = true
		put.response.(*pb.PutResponse).PrevKv = kv("b", "1", 2)
	}},
	{"event with a huge revision", RightResponse, func(s *script) {
		s.put("a", "1", 2)
		s.events(kv("a", "1", 2), kv("b", "1", 1<<60))
	}},
	{"key that nobody wrote", RightResponse, func(s *script) { s.list(2, kv("a", "1", 2)) }},
	{"write seen before its call", RightResponse, func(s *script) {
		s.events(kv("a", "1", 2))
		s.put("a", "1", left)
	}},
	{"compacted without a compaction", RightResponse, func(s *script) {
		s.list(1)
		s.call("Range", &pb.RangeRequest{Key: []byte("a"), Revision: 1}, errCompacted)
	}},
}

var conditionExamples = []example{
	{"a member that is not ready goes back", "", func(s *script) {
		s.put("a", "1", 2)
		s.listStale(1)
	}},
	{"a ready member goes back", RevisionOrder, func(s *script) {
		s.assume(Ready, "m1")
		s.put("a", "1", 2)
		s.listStale(1)
	}},
	{"an impatient caller leaves in a failover", "", func(s *script) {
		s.list(1)
		s.assume(Quorate, "m1")
		s.put("a", "1", left)
	}},
	{"a write fails in a failover", Failover, func(s *script) {
		s.list(1)
		s.assume(Quorate, "m1")
		s.put("a", "1", timedOut)
	}},
	{"a write hangs in a failover", Failover, func(s *script) {
		s.list(1)
		s.assume(Quorate, "m1")
		s.put("a", "1", left).end += time.Minute
	}},
	{"a caller outstays a partition", "", func(s *script) {
		s.list(1)
		partition := s.assume(Leaderless, "m1")
		partition.end = s.put("a", "old", left).begin
		s.events(kv("a", "old", 2))
	}},
	{"an abandoned write overwrites a newer one", AbandonedWrite, func(s *script) {
		s.assume(Leaderless, "m1")
		s.put("a", "old", left)
		s.put("a", "new", 2).member = "m2"
		s.events(kv("a", "new", 2), kv("a", "old", 2, 3))
	}},
}

var watchExamples = []example{
	{"progress, and a compaction", "", func(s *script) {
		s.put("a", "1", 2)
		s.events(kv("a", "1", 2))
		s.deliver(&pb.WatchResponse{Header: at(2)})
		s.put("a", "2", 3)
		s.put("a", "3", 4)
		s.compact(4, 4)
		s.deliver(&pb.WatchResponse{Canceled: true, CompactRevision: 4})
	}},
	{"missing event", WatchEvents, func(s *script) {
		s.put("a", "1", 2)
		s.put("b", "1", 3)
		s.events(kv("b", "1", 3))
	}},
	{"repeated event", WatchEvents, func(s *script) {
		s.put("a", "1", 2)
		s.events(kv("a", "1", 2))
		s.events(kv("a", "1", 2))
	}},
	{"events out of order", WatchEvents, func(s *script) {
		s.swap(0, "1", true, 2)
		s.events(kv("b", "1", 2), kv("a", "1", 2))
	}},
	{"split revision", WatchEvents, func(s *script) {
		s.swap(0, "1", true, 2)
		s.events(kv("a", "1", 2))
		s.events(kv("b", "1", 2))
	}},
	{"progress overtakes an event", WatchEvents, func(s *script) {
		s.put("a", "1", 2)
		s.deliver(&pb.WatchResponse{Header: at(2)})
	}},
	{"header overtakes an event", WatchHeaders, func(s *script) { firstOfTwoUnder(s, 3) }},
	{"header below its event", WatchHeaders, func(s *script) { firstOfTwoUnder(s, 1) }},
	{"header covers only other keys", "", func(s *script) {
		firstOfTwoUnder(s, 3)
		s.watch.request.RangeEnd = []byte("b")
	}},
	{"etcd's header overtakes an event", "", func(s *script) {
		s.assume(Foreign, "")
		firstOfTwoUnder(s, 3)
	}},
	{"an announcement before its data", WatchOrder, func(s *script) {
		s.assume(Calm, "")
		announceFirst(s)
	}},
	{"an announcement before its data, perhaps after a snapshot", "", announceFirst},
	{"cancelled without a compaction", WatchEvents, func(s *script) {
		s.put("a", "1", 2)
		s.deliver(&pb.WatchResponse{Canceled: true, CompactRevision: 2})
	}},
	{"no previous value", Durability, func(s *script) {
		s.put("a", "1", 2)
		s.put("a", "2", 3)
		s.events(kv("a", "1", 2), kv("a", "2", 2, 3))
		s.watch.request.PrevKv = true
	}},
}

// announceFirst has a stream with watches of a and b, which gets b's later event first.
func announceFirst(s *script) {
	watches := map[string]*watch{}
	deliver := func(key string, response *pb.WatchResponse) {
		s.watch = watches[key]
		s.deliver(response)
	}
	for _, key := range []string{"a", "b"} {
		watches[key] = &watch{client: "w", request: &pb.WatchCreateRequest{Key: []byte(key)}}
		s.watches = append(s.watches, watches[key])
		deliver(key, &pb.WatchResponse{Header: at(1), Created: true})
	}
	s.put("a", "1", 2)
	s.put("b", "1", 3)
	deliver("b", &pb.WatchResponse{Header: at(3), Events: []*mvccpb.Event{{Kv: kv("b", "1", 3)}}})
	deliver("a", &pb.WatchResponse{Header: at(2), Events: []*mvccpb.Event{{Kv: kv("a", "1", 2)}}})
}

// firstOfTwoUnder delivers the first of two events under a header.
func firstOfTwoUnder(s *script, header int64) {
	s.put("a", "1", 2)
	s.put("b", "1", 3)
	s.events(kv("a", "1", 2))
	s.watch.deliveries[1].response.Header = at(header)
}

// registered begins a history with a key under lease 1, which has 5 s to live.
func registered(s *script) {
	s.grant(1, 5, 1)
	s.putUnder(1, "a", "1", 2)
	s.events(leased(1, kv("a", "1", 2)))
}

var leaseExamples = []example{
	{"expiry", "", func(s *script) {
		registered(s)
		s.wait(5)
		s.events(gone("a", 3))
		s.renew(1, 0)
	}},
	{"expiry without a watch", "", func(s *script) {
		registered(s)
		s.wait(5)
		s.list(3)
	}},
	{"revocation", "", func(s *script) {
		registered(s)
		s.revoke(1, left)
		s.revoke(1, errLeaseNotFound)
		s.list(3)
	}},
	{"a new leader restarts a lease that had run out", "", func(s *script) {
		registered(s)
		s.wait(5)
		s.renew(1, 0)
		s.renew(1, 5)
	}},
	{"a lease outlasts faults", "", func(s *script) {
		registered(s)
		s.wait(60)
		s.list(2, leased(1, kv("a", "1", 2)))
	}},
	{"early deletion", LeaseLasts, func(s *script) {
		registered(s)
		s.wait(4)
		s.renew(1, 5)
		s.wait(4)
		s.events(gone("a", 3))
	}},
	{"early end of renewals", LeaseLasts, func(s *script) {
		registered(s)
		s.renew(1, 0)
	}},
	{"lost lease", LeaseLasts, func(s *script) {
		registered(s)
		s.putUnder(1, "b", "1", errLeaseNotFound)
	}},
	{"early deletion without a watch", Durability, func(s *script) {
		registered(s)
		s.list(3)
	}},
	{"key outlasts a revocation", Serializability, func(s *script) {
		registered(s)
		s.revoke(1, 2)
	}},
	{"lease returns", Serializability, func(s *script) {
		registered(s)
		s.revoke(1, 3)
		s.putUnder(1, "b", "1", 4)
	}},
	{"grant meets its own effect", Serializability, func(s *script) {
		s.list(1)
		s.call("LeaseGrant", &pb.LeaseGrantRequest{ID: 1, TTL: 5}, errLeaseExists)
	}},
	{"dead lease without keys lives on", LeaseEnds, func(s *script) {
		s.assume(Calm, "")
		s.grant(1, 5, 1)
		s.wait(15)
		s.putUnder(1, "a", "1", 2)
	}},
	{"dead lease lives on", LeaseEnds, func(s *script) {
		registered(s)
		s.assume(Calm, "")
		s.wait(15)
		s.list(2, leased(1, kv("a", "1", 2)))
	}},
}

var lockExamples = []example{
	{"handover", "", func(s *script) {
		s.owned()
		waiter := s.lock(2, 4)
		s.events(leased(2, kv("l/2", "", 3)))
		s.unlock("l/1", 4)
		s.events(gone("l/1", 4))
		waiter.end = s.tick()
	}},
	{"election", "", func(s *script) {
		s.owned()
		candidate := s.campaign(2, 3)
		s.revoke(1, 4)
		s.events(leased(2, kv("l/2", "", 3)), gone("l/1", 4))
		candidate.end = s.tick()
		s.list(4, leased(2, kv("l/2", "", 3)))
	}},
	{"withdrawal", "", func(s *script) {
		s.owned()
		s.lock(2, left)
		s.events(leased(2, kv("l/2", "", 3)), gone("l/2", 4))
	}},
	{"locks without a watch", "", func(s *script) {
		s.grant(1, 60, 1)
		s.lock(1, 2)
		s.unlock("l/1", 3)
		s.list(3)
	}},
	{"true expiry", "", func(s *script) {
		s.owned()
		s.wait(60)
		s.lock(2, errLockExpired)
	}},
	{"two owners", OneOwner, func(s *script) {
		s.owned()
		s.lock(2, 3)
		s.events(leased(2, kv("l/2", "", 3)))
	}},
	{"two leaders", OneOwner, func(s *script) {
		s.owned()
		s.campaign(2, 3)
		s.events(leased(2, kv("l/2", "", 3)))
		s.list(3, leased(1, kv("l/1", "", 2)), leased(2, kv("l/2", "", 3)))
	}},
	{"a call that has left withdraws the owner", OneOwner, func(s *script) {
		s.owned()
		s.lock(1, left)
		s.events(gone("l/1", 3))
		s.renew(1, 60)
	}},
	{"the owner's lease ends early, beside a call that has left", LeaseLasts, func(s *script) {
		s.owned()
		s.lock(1, left)
		s.events(gone("l/1", 3))
		s.renew(1, 0)
	}},
	{"lock after the lease's end", OneOwner, func(s *script) {
		s.owned()
		waiter := s.lock(2, 5)
		s.revoke(2, 4)
		s.unlock("l/1", 5)
		s.events(leased(2, kv("l/2", "", 3)), gone("l/2", 4), gone("l/1", 5))
		waiter.end = s.tick()
	}},
	{"a waiter is named as the leader", OneOwner, func(s *script) {
		s.owned()
		s.lock(2, left)
		s.call("Leader", &proto.LeaderRequest{Name: []byte("l")}, &proto.LeaderResponse{Header: lockAt(3),
			Kv: &proto.KeyValue{Key: []byte("l/2"), Lease: 2, CreateRevision: 3, ModRevision: 3, Version: 1}})
		s.events(leased(2, kv("l/2", "", 3)))
	}},
	{"the leader may not proclaim", OneOwner, func(s *script) {
		s.owned()
		s.call("Proclaim", &proto.ProclaimRequest{Leader: &proto.LeaderKey{Key: []byte("l/1"), Rev: 2}}, errNotLeader)
		s.list(2, leased(1, kv("l/1", "", 2)))
	}},
	{"an earlier call takes a released lock", StaysReleased, func(s *script) {
		s.grant(1, 60, 1)
		s.lock(1, timedOut)
		s.lock(1, 3)
		rewritten := leased(1, kv("l/1", "", 3))
		rewritten.CreateRevision, rewritten.Version = 2, 2
		s.unlock("l/1", 4)
		s.events(leased(1, kv("l/1", "", 2)), rewritten, gone("l/1", 4), leased(1, kv("l/1", "", 5)))
	}},
	{"a first write arrives after Unlock", "", func(s *script) {
		s.grant(1, 60, 1)
		s.lock(1, timedOut)
		s.lock(1, 2)
		s.unlock("l/1", 3)
		s.events(leased(1, kv("l/1", "", 2)), gone("l/1", 3), leased(1, kv("l/1", "", 4)))
	}},
	{"lost release", Durability, func(s *script) {
		s.owned()
		s.unlock("l/1", 2)
	}},
	{"false expiry", TrueExpiry, func(s *script) {
		s.owned()
		s.lock(2, errLockExpired)
	}},
	{"a refused call leaves its key", AtMostOnce, func(s *script) {
		s.owned()
		s.lock(2, "etcdserver: too many requests")
		s.events(leased(2, kv("l/2", "", 3)))
		s.put("a", "1", 4)
	}},
	{"a waiter that has left inherits the lock", WaiterLeaves, func(s *script) {
		s.assume(Ready, "m1")
		s.assume(Calm, "")
		s.owned()
		s.lock(2, left)
		s.wait(5)
		s.list(3, leased(1, kv("l/1", "", 2)), leased(2, kv("l/2", "", 3)))
		s.unlock("l/1", 4)
		s.events(leased(2, kv("l/2", "", 3)), gone("l/1", 4))
		s.wait(5)
		s.list(4, leased(2, kv("l/2", "", 3)))
	}},
	{"a waiter stays after its member's end", "", func(s *script) { waiterStays(s, "m2") }},
	{"a waiter stays", WaiterLeaves, func(s *script) { waiterStays(s, "m1") }},
}

func waiterStays(s *script, ready string) {
	s.assume(Ready, ready)
	s.assume(Calm, "")
	s.owned()
	s.lock(2, left)
	s.events(leased(2, kv("l/2", "", 3)))
	s.wait(10)
	s.list(3, leased(1, kv("l/1", "", 2)), leased(2, kv("l/2", "", 3)))
}

var examples = slices.Concat(keyExamples, conditionExamples, watchExamples, leaseExamples, lockExamples)

func TestCheck_ClassifiesEachExample(t *testing.T) {
	for _, e := range examples {
		t.Run(e.name, func(t *testing.T) {
			s := newScript()
			e.write(s)
			result := check(&s.history)
			if e.breaks == "" && result.Err() != nil || e.breaks != "" && len(result.Of(e.breaks)) == 0 {
				t.Errorf("want a violation of %q, got: %v", e.breaks, result.Err())
			}
		})
	}
}

func TestCheck_RejectsAHistoryWithoutResponses(t *testing.T) {
	s := newScript()
	s.put("a", "1", timedOut)
	if check(&s.history).Err() == nil {
		t.Error("it was accepted")
	}
}

func TestResult_ShowsOnlyWhatProvesTheViolation(t *testing.T) {
	s := newScript()
	s.grant(1, 60, 1)
	for range 100 {
		s.renew(1, 60)
	}
	s.revoke(1, 1)
	s.renew(1, 60)
	s.renew(1, 60)
	const want = `Strict serializability: the calls of lease 1 have no order
    0.010 to 0.020 s c at m1: LeaseGrant {TTL:60 ID:1} -> {revision:1 ID:1 TTL:60}
    2.030 to 2.040 s c at m1: LeaseRevoke {ID:1} -> {revision:1}
    2.070 to 2.080 s c at m1: LeaseKeepAlive {ID:1} -> {ID:1 TTL:60}
    (violations of this guarantee: 1)`
	if err := check(&s.history).Err(); err == nil || err.Error() != want {
		t.Errorf("got:\n%v\nwant:\n%s", err, want)
	}
}

func TestGuarantees_AreThoseOfTheManual(t *testing.T) {
	page, err := os.ReadFile("../../../docs/concepts.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "\n## Guarantees\n")
	section, _, _ = strings.Cut(section, "not guaranteed:")
	var listed []Guarantee
	for _, item := range regexp.MustCompile(`(?m)^- \*\*(.+?)[.,]?\*\*`).FindAllStringSubmatch(section, -1) {
		listed = append(listed, Guarantee(item[1]))
	}
	if !slices.Equal(listed, Guarantees) {
		t.Errorf("the manual guarantees %q, and the checker checks %q", listed, Guarantees)
	}
	for _, guarantee := range Guarantees {
		if !slices.ContainsFunc(examples, func(e example) bool { return e.breaks == guarantee }) {
			t.Errorf("no example breaks %q", guarantee)
		}
	}
}
