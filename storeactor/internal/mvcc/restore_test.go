package mvcc

import (
	"encoding/binary"
	"errors"
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	gproto "google.golang.org/protobuf/proto"

	"troupe/proto"
	"troupe/storeactor/internal/codec"
	"troupe/storeactor/internal/dbfile"
	"troupe/storeactor/internal/dbread"
	"troupe/storeactor/internal/modelfile"
	"troupe/storeactor/internal/storetest"
)

func big(n uint64) string { return string(binary.BigEndian.AppendUint64(nil, n)) }

// TestRestore_ReadsEveryBucket in etcd's formats, the order of hex ids and ids above 2^53 among them.
func TestRestore_ReadsEveryBucket(t *testing.T) {
	alarm, err := gproto.Marshal(&pb.AlarmMember{MemberID: 0xabc, Alarm: pb.AlarmType_NOSPACE})
	if err != nil {
		t.Fatal(err)
	}
	lease, err := gproto.Marshal(&proto.LeaseRecord{Id: 7, Ttl: 60, RemainingTtl: 5})
	if err != nil {
		t.Fatal(err)
	}
	file := storetest.FileWith(t,
		storetest.Record(proto.BucketMeta, "consistent_index", big(42)), storetest.Record(proto.BucketMeta, "term", big(3)),
		storetest.Record(proto.BucketMeta, "confState", `{"voters":[2748,18446744073709551615],"auto_leave":false}`),
		storetest.Record(proto.BucketMeta, "scheduledCompactRev", big(9)+"_"+big(0)),
		storetest.Record(proto.BucketLease, big(7), string(lease)), storetest.Record(proto.BucketAlarm, string(alarm), ""),
		storetest.Record(proto.BucketMembers, "abc",
			`{"id":2748,"peerURLs":["http://a"],"name":"one","clientURLs":["http://b"]}`),
		storetest.Record(proto.BucketMembers, "ffffffffffffffff",
			`{"id":18446744073709551615,"peerURLs":[],"isLearner":true}`),
		storetest.Record(proto.BucketMembersRemoved, "10", "removed"),
		storetest.Record(proto.BucketMembersRemoved, "9", "removed"),
		storetest.Record(proto.BucketCluster, "clusterVersion", "3.7.0"),
		storetest.Record(proto.BucketCluster, "downgrade", `{"target-version":"3.6.0","enabled":true}`),
		storetest.Record(proto.BucketCluster, "troupeVacancy", "0123"),
		storetest.Record(proto.BucketAuth, "authEnabled", "\x01"), storetest.Record(proto.BucketAuth, "authRevision", big(8)),
		storetest.Record(proto.BucketKey, big(5)+"_"+big(0), "\n\x01a"),
		storetest.Record(proto.BucketKey, big(6)+"_"+big(0)+"t", "\n\x01a"),
		storetest.Record(proto.BucketKey, big(8)+"_"+big(0), ""), // what etcdutl --bump-revision leaves
	)
	r, err := Restore(file, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer r.View.Release()
	if r.Index != 42 || r.Term != 3 || r.Scheduled != 9 || r.Finished != -1 || r.Keys.revision != 8 {
		t.Errorf("restored %+v", r)
	}
	if want := []proto.Lease{{ID: 7, TTL: 60, Remaining: 5}}; !slices.Equal(r.Leases, want) {
		t.Errorf("leases %v", r.Leases)
	}
	if want := []codec.Alarm{{Member: 0xabc, Type: pb.AlarmType_NOSPACE}}; !slices.Equal(r.Alarms, want) {
		t.Errorf("alarms %v", r.Alarms)
	}
	m := r.Membership
	if len(m.Members) != 2 || m.Members[0].Name != "one" || !m.Members[1].IsLearner || m.Members[1].ID != 1<<64-1 ||
		!slices.Equal(m.Removed, []proto.MemberID{9, 16}) || m.ClusterVersion != "3.7.0" || m.DowngradeTarget != "3.6.0" ||
		m.Vacancy != "0123" {
		t.Errorf("membership %+v", m)
	}
	if voters := r.ConfState.GetVoters(); len(voters) != 2 || voters[1] != 1<<64-1 {
		t.Errorf("voters %v", voters)
	}
	if !r.AuthEnabled || r.AuthRevision != 8 {
		t.Errorf("auth %v %d", r.AuthEnabled, r.AuthRevision)
	}
}

// TestRestore_FreshFileGetsTheFirstAuthRevision, once.
func TestRestore_FreshFileGetsTheFirstAuthRevision(t *testing.T) {
	file := modelfile.NewModelFile(modelfile.ModelOptions{})
	for range 2 {
		r, err := Restore(file, 0)
		if err != nil {
			t.Fatal(err)
		}
		if r.Index != 0 || r.ConfState != nil || r.AuthRevision != 1 || r.Scheduled != -1 || r.Finished != -1 {
			t.Fatalf("restored %+v", r)
		}
		r.View.Release()
	}
}

// TestRestore_DamagedRecordIsNamed: the error says where, no handle is left open.
func TestRestore_DamagedRecordIsNamed(t *testing.T) {
	for name, damage := range map[string]proto.BucketWrite{
		"short index":             storetest.Record(proto.BucketMeta, "consistent_index", "\x01"),
		"short compact revision":  storetest.Record(proto.BucketMeta, "finishedCompactRev", big(1)),
		"confState is no JSON":    storetest.Record(proto.BucketMeta, "confState", "{"),
		"lease key of 3 bytes":    storetest.Record(proto.BucketLease, "abc", ""),
		"lease is no message":     storetest.Record(proto.BucketLease, big(1), "\xff"),
		"alarm is no message":     storetest.Record(proto.BucketAlarm, "\xff", ""),
		"member id is no hex":     storetest.Record(proto.BucketMembers, "xyz", "{}"),
		"member of another id":    storetest.Record(proto.BucketMembers, "1", `{"id":2}`),
		"member is no JSON":       storetest.Record(proto.BucketMembers, "1", "nonsense"),
		"removed id is no hex":    storetest.Record(proto.BucketMembersRemoved, "xyz", "removed"),
		"downgrade is no JSON":    storetest.Record(proto.BucketCluster, "downgrade", "nonsense"),
		"revision key too short":  storetest.Record(proto.BucketKey, "abc", ""),
		"revision key, no mark":   storetest.Record(proto.BucketKey, big(1)+"-"+big(0), ""),
		"revision key, odd mark":  storetest.Record(proto.BucketKey, big(1)+"_"+big(0)+"x", ""),
		"short auth revision":     storetest.Record(proto.BucketAuth, "authRevision", ""),
		"auth revision too large": storetest.Record(proto.BucketAuth, "authRevision", big(1)+"x"),
	} {
		t.Run(name, func(t *testing.T) {
			file := storetest.FileWith(t, damage)
			if _, err := Restore(file, 0); !errors.Is(err, dbfile.ErrDamaged) {
				t.Fatalf("restored with %v", err)
			}
			if n := file.OpenViews(); n != 0 {
				t.Fatalf("%d handles are left", n)
			}
		})
	}
}

// Keys of different lengths fill several runs. One key is put in each run and deleted in the last.
func TestRestore_KeysOfManyRunsAreWhole(t *testing.T) {
	const records = 2*dbread.RunRecordsMax + 17
	writes := make([]proto.BucketWrite, 0, records+1)
	encoded := func(i int) string {
		key := strings.Repeat("k", i%50) + big(uint64(i))
		if i%dbread.RunRecordsMax == 0 {
			key = "often"
		}
		return "\n" + string(rune(len(key))) + key
	}
	for i := range records {
		writes = append(writes, storetest.Record(proto.BucketKey, big(uint64(i+2))+"_"+big(0), encoded(i)))
	}
	writes = append(writes, storetest.Record(proto.BucketKey, big(records+2)+"_"+big(0)+"t", encoded(0)))
	r, err := Restore(storetest.FileWith(t, writes...), 0)
	if err != nil {
		t.Fatal(err)
	}
	defer r.View.Release()
	often := records/dbread.RunRecordsMax + 1
	if r.Keys.keys != records-often || r.Keys.revision != records+2 {
		t.Errorf("%d keys at revision %d", r.Keys.keys, r.Keys.revision)
	}
	for i := range records {
		kv, _ := codec.ParseKeyValue([]byte(encoded(i)))
		e := r.Keys.tree.Get(kv.Key)
		if e == nil || !e.has(proto.Version{Main: proto.Revision(i + 2)}) || e.alive() == (string(kv.Key) == "often") {
			t.Fatalf("record %d, key %q: %+v", i, kv.Key, e)
		}
	}
}

func TestRestore_DamagedRecordAmongGoodOnesIsFound(t *testing.T) {
	const good = 100
	var writes []proto.BucketWrite
	for i := range good {
		writes = append(writes, storetest.Record(proto.BucketKey, big(uint64(i+2))+"_"+big(0), "\n\x01a"))
	}
	writes = append(writes, storetest.Record(proto.BucketKey, big(good+2)+"?", "\n\x01a"))
	for i := range good {
		writes = append(writes, storetest.Record(proto.BucketKey, big(uint64(good+3+i))+"_"+big(0), "\n\x01a"))
	}
	if _, err := Restore(storetest.FileWith(t, writes...), 0); !errors.Is(err, dbfile.ErrDamaged) {
		t.Errorf("the error is %v, want %v", err, dbfile.ErrDamaged)
	}
}
