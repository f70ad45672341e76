//go:build compat

package files

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/proto"
	"troupe/storeactor"
)

// change applies one transaction. "+a" puts the key a, and "-a" deletes it.
func (s *store) change(changes ...string) {
	s.t.Helper()
	txn := &pb.TxnRequest{}
	for _, c := range changes {
		op, key := &pb.RequestOp{}, []byte(c[1:])
		if c[0] == '+' {
			value := fmt.Appendf(nil, "value %d", s.State().Revision+1)
			op.Request = &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: key, Value: value}}
		} else {
			op.Request = &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: &pb.DeleteRangeRequest{Key: key}}
		}
		txn.Success = append(txn.Success, op)
	}
	s.apply(&pb.InternalRaftRequest{Txn: txn})
}

func (s *store) compact(revision proto.Revision) {
	s.t.Helper()
	s.apply(&pb.InternalRaftRequest{Compaction: &pb.CompactionRequest{Revision: int64(revision)}})
}

// randomHistory writes puts and deletions of five keys, leases, and compactions, many of them exactly at a deletion. A
// key changes once in a revision: etcd loses a value that was deleted and put in the compacted one.
func randomHistory(seed uint64) func(*store) {
	return func(s *store) {
		r := rand.New(rand.NewPCG(seed, 9))
		for i := range int64(80) {
			switch kind, state := r.IntN(8), s.State(); {
			case kind < 6:
				var changes []string
				for _, key := range r.Perm(5)[:1+r.IntN(3)] {
					changes = append(changes, fmt.Sprintf("%c%c", "++-"[r.IntN(3)], 'a'+key))
				}
				s.change(changes...)
			case kind < 7 && state.Revision > max(state.Compacted, 1):
				s.compact(max(state.Compacted+1, 1, state.Revision-proto.Revision(r.IntN(4))))
			default:
				s.apply(&pb.InternalRaftRequest{LeaseGrant: &pb.LeaseGrantRequest{ID: i + 1, TTL: 1000}})
			}
		}
	}
}

// emptiedHistory has revisions without a live key, at which a hash keeps no version of any key: 5 and 7.
func emptiedHistory(compactAt proto.Revision) func(*store) {
	return func(s *store) {
		for _, changes := range []string{"+a +b", "+a +c", "-b", "-a -c", "+b", "-b", "+a"} {
			s.change(strings.Fields(changes)...)
		}
		s.compact(compactAt)
	}
}

func TestStore_EtcdsToolsReadWhatWeWrite(t *testing.T) {
	t.Parallel()
	for name, write := range map[string]func(*store){
		"seed 0": randomHistory(0), "seed 1": randomHistory(1), "seed 2": randomHistory(2),
		"emptied after a compaction at a put":      emptiedHistory(3),
		"emptied after a compaction at a deletion": emptiedHistory(4),
		"compacted when empty":                     emptiedHistory(5),
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "db")
			s := openStore(t, path)
			write(s)
			last := s.State()
			s.close()
			s = openStore(t, path) // as etcdutl, it does not know the hash that the last compaction stored
			if r := s.restored; r.Index != last.Applied || r.Finished != last.Compacted || r.Finished <= 0 {
				t.Fatalf("restored index %d, finished %d", r.Index, r.Finished)
			}
			ours := map[proto.Revision]uint32{}
			for rev := last.Compacted; rev <= last.Revision; rev++ {
				ours[rev] = s.hash(rev).Hash
			}
			s.close()
			compareWithEtcdutl(t, path, ours)
			checkDump(t, path, s.restored)
		})
	}
}

func checkDump(t *testing.T, path string, r *storeactor.Restored) {
	t.Helper()
	dump := func(args ...string) string { return runPeer(t, "etcd-dump-db", "", args...) }
	if names := strings.Fields(dump("list-bucket", path)); len(names) != 10 {
		t.Errorf("etcd-dump-db lists the buckets %q", names)
	}
	meta := dump("iterate-bucket", path, "meta", "--decode")
	for _, want := range []string{
		fmt.Sprintf(`key="consistent_index", value=%d`, r.Index), fmt.Sprintf(`key="term", value=%d`, r.Term),
		fmt.Sprintf(`key="finishedCompactRev", value={%d 0}`, r.Finished), `key="storageVersion", value="3.7.0"`,
	} {
		if !strings.Contains(meta, want) {
			t.Errorf("etcd-dump-db shows\n%swithout %s", meta, want)
		}
	}
}
