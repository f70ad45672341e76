package codec

import (
	"bytes"
	"testing"

	"go.etcd.io/etcd/api/v3/mvccpb"
	gproto "google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"troupe/proto"
	"troupe/storeactor/internal/storetest"
)

func TestMain(m *testing.M) { storetest.RunSeeded(m) }

// TestKeyValue_IsTheOfficialEncoding: what is stored is hashed and compared between members, so it has to be the same
// bytes; and what the official type encodes is read back.
func TestKeyValue_IsTheOfficialEncoding(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		number := rapid.OneOf(rapid.Int64Range(0, 2), rapid.Int64())
		want := &mvccpb.KeyValue{
			Key: rapid.SliceOf(rapid.Byte()).Draw(rt, "key"), Value: rapid.SliceOf(rapid.Byte()).Draw(rt, "value"),
			CreateRevision: number.Draw(rt, "create"), ModRevision: number.Draw(rt, "mod"),
			Version: number.Draw(rt, "version"), Lease: number.Draw(rt, "lease"),
		}
		encoded, err := gproto.Marshal(want)
		if err != nil {
			rt.Fatal(err)
		}
		kv := KeyValue{
			Key: want.Key, Value: want.Value, Create: proto.Revision(want.CreateRevision),
			Mod: proto.Revision(want.ModRevision), Version: want.Version, Lease: proto.LeaseID(want.Lease),
		}
		if got := kv.Encode(); !bytes.Equal(got, encoded) || len(got) != kv.Size() {
			rt.Fatalf("encoded %x, want %x", got, encoded)
		}
		back, ok := ParseKeyValue(encoded)
		if !ok || !bytes.Equal(back.Encode(), encoded) {
			rt.Fatalf("decoded %+v", back)
		}
	})
}

// FuzzParseKeyValue: no stored bytes make the decoder panic, and it accepts what the official one accepts.
func FuzzParseKeyValue(f *testing.F) {
	f.Add([]byte{10, 1, 'k', 16, 2, 24, 2, 32, 1, 42, 1, 'v'})
	f.Add([]byte{10, 200})
	f.Fuzz(func(t *testing.T, b []byte) {
		var want mvccpb.KeyValue
		if gproto.Unmarshal(b, &want) != nil {
			_, _ = ParseKeyValue(b)
			return
		}
		kv, ok := ParseKeyValue(b)
		if !ok || !bytes.Equal(kv.Key, want.Key) || !bytes.Equal(kv.Value, want.Value) ||
			int64(kv.Mod) != want.ModRevision || int64(kv.Create) != want.CreateRevision ||
			kv.Version != want.Version || int64(kv.Lease) != want.Lease {
			t.Fatalf("%x: %+v, want %v", b, kv, &want)
		}
	})
}
