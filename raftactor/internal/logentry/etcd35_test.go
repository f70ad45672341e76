//go:build compat

package logentry

import (
	"bytes"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/authpb"
	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"
	pb "google.golang.org/protobuf/proto"

	"troupe/proto"
	"troupe/proto/gogo"
	"troupe/proto/gogo/gogotest"
)

// storedTypes are an entry and the records that gogo.UnmarshalStored reads from the database.
var storedTypes = []pb.Message{&etcdserverpb.InternalRaftRequest{}, &authpb.User{}, &authpb.Role{},
	&etcdserverpb.AlarmMember{}, &proto.LeaseRecord{}}

func eachStoredSeed(t testing.TB, use func(kind uint8, data []byte)) {
	for kind, m := range storedTypes {
		for _, seed := range gogotest.Seeds(m.ProtoReflect().Descriptor()) {
			use(uint8(kind), seed)
		}
	}
	for _, write := range usualWrites() {
		use(0, marshal(t, entryOf(write)))
	}
}

// readLikeEtcd35 compares the decoders on data, and on what etcd 3.5 would write after reading it. It reports whether
// etcd accepts data.
func readLikeEtcd35(t *testing.T, etcd *gogotest.Etcd35, kind uint8, data []byte) bool {
	got := storedTypes[int(kind)%len(storedTypes)].ProtoReflect().New().Interface()
	want := etcd.Read(t, got, data)
	err := gogo.Unmarshal(data, got)
	entry, isEntry := got.(*etcdserverpb.InternalRaftRequest)
	if isEntry && hasUnsharedField(entry, want, err) {
		return false
	}
	if (err == nil) != (want.Refusal == "") || err == nil && !want.Agrees(got) {
		t.Fatalf("%x: read %v, %v; etcd 3.5 read %x, %q", data, got, err, want.Known, want.Refusal)
	}
	if isEntry {
		forwardToEtcd35(t, etcd, data)
	}
	if err != nil {
		return false
	}
	if isEntry {
		got, err = DecodeCommitted(want.Encoded)
	} else {
		err = gogo.UnmarshalStored(want.Encoded, got)
	}
	if err != nil || !want.Agrees(got) {
		t.Fatalf("etcd 3.5 wrote %x: read %v, %v", want.Encoded, got, err)
	}
	return true
}

// hasUnsharedField finds the two fields of an entry that only one side declares. No member sets them, and a client's
// bytes never reach that level.
func hasUnsharedField(ours *etcdserverpb.InternalRaftRequest, theirs gogotest.Reading, err error) bool {
	return theirs.HasV2 || ours.DowngradeVersionTest != nil ||
		err != nil && strings.Contains(err.Error(), "downgrade_version_test")
}

// forwardToEtcd35 passes a request from a follower that keeps unknown fields, through a troupe leader, to etcd 3.5.
func forwardToEtcd35(t *testing.T, etcd *gogotest.Etcd35, data []byte) {
	r := &etcdserverpb.InternalRaftRequest{}
	if pb.Unmarshal(data, r) != nil || !HasApplicable(r) || r.DowngradeVersionTest != nil {
		return
	}
	r.ProtoReflect().SetUnknown(nil)
	r.Header = &etcdserverpb.RequestHeader{ID: 1}
	sent := marshal(t, r)
	entry := &raftpb.Entry{Data: sent}
	err := validateProposals([]*raftpb.Entry{entry})
	if err != nil || !etcd.Read(t, r, entry.Data).Agrees(r) {
		t.Fatalf("forwarded %x became %x, %v", sent, entry.Data, err)
	}
	if !bytes.Equal(entry.Data, sent) && etcd.Read(t, r, sent).Agrees(r) {
		t.Fatalf("forwarded %x was changed without need", sent)
	}
}

func TestReadsWhatEtcd35Writes(t *testing.T) {
	etcd := gogotest.Start(t)
	accepted := 0
	eachStoredSeed(t, func(kind uint8, data []byte) {
		if readLikeEtcd35(t, etcd, kind, data) {
			accepted++
		}
	})
	if accepted < 1000 {
		t.Errorf("etcd 3.5 accepted only %d seeds", accepted)
	}
}

func FuzzReadsWhatEtcd35Writes(f *testing.F) {
	etcd := gogotest.Start(f)
	eachStoredSeed(f, func(kind uint8, data []byte) { f.Add(kind, data) })
	f.Fuzz(func(t *testing.T, kind uint8, data []byte) { readLikeEtcd35(t, etcd, kind, data) })
}
