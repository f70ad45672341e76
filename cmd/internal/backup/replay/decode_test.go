package replay

import (
	"testing"

	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/internal/backup/objectstore/storetest"
	"troupe/proto"
)

// FuzzEntries decodes arbitrary entries in a segment whose checksums are right. It leaves out the database, which makes
// FuzzBackup slow.
func FuzzEntries(f *testing.F) {
	// An entry is its term, type, time, size and data: here a put, and the addition of a member.
	put := []byte{1, 0, 2, 10, 0x08, 1, 0x22, 6, 0x0a, 1, 'k', 0x12, 1, 'v'}
	context := `{"id":2,"peerURLs":["http://127.0.0.1:1"]}`
	add := append([]byte{1, 1, 2, byte(6 + len(context)), 0x10, 0, 0x18, 2, 0x22, byte(len(context))}, context...)
	f.Add(put, uint8(1))
	f.Add(append(add, put...), uint8(2))
	builder := continuous.NewBuilder(nil)
	base := &continuous.Header{Name: continuous.BaseName("c1-0001", "base"), Base: &continuous.Base{}}
	f.Fuzz(func(t *testing.T, entries []byte, count uint8) {
		_, _ = builder.Write(entries)
		object, err := builder.Seal(continuous.Header{Name: continuous.SegmentName("c1-0001", 1),
			Segment: &continuous.Segment{Number: 1, Last: proto.Index(count)}})
		store := &storetest.Memory{}
		if err != nil || store.Create(t.Context(), object.Header.Name, object.Data) != nil {
			t.Fatal(err)
		}
		d := decoder{backup: continuous.Backup{Store: store}, from: start{span{Span: &continuous.Span{Last: 1}}, base},
			membership: &proto.Membership{Members: []proto.Member{{ID: 1}}}}
		decoded := 0
		for c := range d.chunks(t.Context()) {
			if decoded += len(c.commands); c.err != nil {
				if !continuous.Unusable(c.err) {
					t.Fatal(c.err)
				}
				return
			}
		}
		if decoded != int(count) {
			t.Fatalf("%d commands of %d entries", decoded, count)
		}
	})
}
