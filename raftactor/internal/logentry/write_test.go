package logentry

import (
	"bytes"
	"slices"
	"testing"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	pb "google.golang.org/protobuf/proto"
)

func marshal(t testing.TB, m pb.Message) []byte {
	t.Helper()
	data, err := pb.Marshal(m)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func entryOf(request pb.Message) *etcdserverpb.InternalRaftRequest {
	r := &etcdserverpb.InternalRaftRequest{
		Header: &etcdserverpb.RequestHeader{ID: 1 << 63, Username: "alice", AuthRevision: 7}}
	r.Put, _ = request.(*etcdserverpb.PutRequest)
	r.Txn, _ = request.(*etcdserverpb.TxnRequest)
	return r
}

func readWrite(into pb.Message, data []byte) (*Write, bool) {
	w := new(Write)
	return w, w.Read(into, len(data), func(to []byte) int { return copy(to, data) })
}

// usualWrites are a put, kube-apiserver's creation and update, and other guards. Each has the value "value".
func usualWrites() []pb.Message {
	key := []byte("key")
	put := &etcdserverpb.PutRequest{Key: key, Value: []byte("value"), Lease: -5, PrevKv: true}
	writes := []pb.Message{put}
	for _, c := range []*etcdserverpb.Compare{
		{Target: etcdserverpb.Compare_MOD, TargetUnion: &etcdserverpb.Compare_ModRevision{}},
		{Target: etcdserverpb.Compare_MOD, TargetUnion: &etcdserverpb.Compare_ModRevision{ModRevision: 300}},
		{Target: etcdserverpb.Compare_CREATE, TargetUnion: &etcdserverpb.Compare_CreateRevision{}},
		{Result: etcdserverpb.Compare_GREATER, TargetUnion: &etcdserverpb.Compare_Version{Version: -1}},
	} {
		c.Key = key
		writes = append(writes, &etcdserverpb.TxnRequest{Compare: []*etcdserverpb.Compare{c},
			Success: []*etcdserverpb.RequestOp{op(put)},
			Failure: []*etcdserverpb.RequestOp{op(&etcdserverpb.RangeRequest{Key: key})}})
	}
	return writes
}

func TestWrite_UsualValuesAreSlicesOfTheirEntry(t *testing.T) {
	for _, sent := range usualWrites() {
		request := sent.ProtoReflect().New().Interface()
		w, ok := readWrite(request, marshal(t, sent))
		data, err := w.Marshal(entryOf(request))
		if !ok || err != nil {
			t.Fatalf("%v: read %t, %v", sent, ok, err)
		}
		onFollower, err := DecodeCommitted(data)
		copy(data[bytes.Index(data, []byte("value")):], "VALUE")
		if err != nil || !bytes.Equal(marshal(t, entryOf(request)), data) || !bytes.Equal(marshal(t, onFollower), data) {
			t.Errorf("%v: the value was copied: %v, %v, %v", sent, request, onFollower, err)
		}
	}
}

func TestWrite_IsUsedOnceAndOnlyForItsRequest(t *testing.T) {
	var put etcdserverpb.PutRequest
	w, _ := readWrite(&put, marshal(t, usualWrites()[0]))
	requests := []*etcdserverpb.InternalRaftRequest{
		entryOf(&etcdserverpb.PutRequest{Key: []byte("other")}), entryOf(&put), entryOf(&put)}
	var entries [][]byte
	for i, r := range requests {
		r.Header.ID += uint64(i)
		data, _ := w.Marshal(r)
		entries = append(entries, data)
	}
	for i, r := range requests {
		if !bytes.Equal(entries[i], marshal(t, r)) {
			t.Errorf("entry %d is %x, want %v", i, entries[i], r)
		}
	}
}

// compareWithLibrary reads data as a put, as a transaction and as an entry.
func compareWithLibrary(t *testing.T, data []byte) {
	for _, got := range []pb.Message{new(etcdserverpb.PutRequest), new(etcdserverpb.TxnRequest)} {
		want := got.ProtoReflect().New().Interface()
		w, ok := readWrite(got, data)
		if !ok {
			continue
		}
		if err := pb.Unmarshal(data, want); err != nil || !pb.Equal(got, want) {
			t.Fatalf("%x: read %v, want %v, %v", data, got, want, err)
		}
		if err := ValidateRequest(entryOf(got)); err != nil { // the gateway would have to rewrite it
			t.Fatalf("%x: %v", data, err)
		}
		if entry, err := w.Marshal(entryOf(got)); err != nil || !bytes.Equal(entry, marshal(t, entryOf(want))) {
			t.Fatalf("%x: the entry is %x, %v", data, entry, err)
		}
	}
	var got, want etcdserverpb.InternalRaftRequest
	if !readEntry(data, &got) {
		return
	}
	if err := pb.Unmarshal(data, &want); err != nil || !pb.Equal(&got, &want) {
		t.Fatalf("%x: decoded %v; want %v, %v", data, &got, &want, err)
	}
}

func TestWrite_AgreesWithTheLibraryAfterAnyChangeOfOneByte(t *testing.T) {
	for _, write := range usualWrites() {
		for _, data := range [][]byte{marshal(t, write), marshal(t, entryOf(write))} {
			for i := range data {
				compareWithLibrary(t, data[:i])
				for b := range 256 {
					compareWithLibrary(t, slices.Concat(data[:i], []byte{byte(b)}, data[i+1:]))
				}
			}
		}
	}
}

func FuzzWrite(f *testing.F) {
	for _, write := range usualWrites() {
		f.Add(marshal(f, write))
		f.Add(marshal(f, entryOf(write)))
		f.Add(bytes.Repeat(marshal(f, write), 2))
	}
	f.Add([]byte{0x0a, 0x81, 0x00, 'k'}) // a length that is not in its shortest form
	f.Fuzz(compareWithLibrary)
}
