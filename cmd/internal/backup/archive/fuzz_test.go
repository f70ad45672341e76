package archive

import (
	"bytes"
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/cmd/internal/backup/objectstore/storetest"
)

// FuzzReader stores a segment and a base with correct checksums around arbitrary content, and once without.
func FuzzReader(f *testing.F) {
	const chain, id = "c1-0001", "20260101T000000Z-aaaaaaaaaa"
	b := NewBuilder(nil)
	_ = b.Add(Entry{&raftpb.Entry{Term: new(uint64(2)), Data: []byte("data")}, time.UnixMilli(1e12)})
	whole, _ := b.Seal(Header{Name: SegmentName(chain, 1), Segment: &Segment{Number: 1, Last: 1}})
	f.Add([]byte(`{"number":1,"after":0,"last":1}`), []byte(`{"parts":1,"bytes":5}`), []byte("\x02\x00\x02\x01x"))
	f.Add([]byte(`{"number":1,"last":1,"end":{"index":1}}`), []byte(`{"parts":2,"segment":1}`), whole.Data)
	f.Fuzz(func(t *testing.T, segment, base, payload []byte) {
		if h, stored, err := parseHeader(SegmentName(chain, 1), payload); err == nil {
			_, _ = h.Payload.open(stored, nil)
		}
		_, _ = Payload{Bytes: int64(len(payload)), SHA256: checksum(payload), PlainBytes: 9}.open(payload, nil)

		a := Archive{Store: &storetest.Memory{}}
		put := func(h Header, plain []byte) string {
			_, _ = b.Write(plain)
			object, err := b.Seal(h)
			if err != nil {
				return "" // the header is too long
			}
			_ = a.Store.Create(t.Context(), h.Name, object.Data)
			return object.Header.Checksum
		}
		s, h := Header{Name: SegmentName(chain, 1), Series: "s"}, Header{Name: BaseName(chain, id), Series: "s"}
		_, _ = json.Unmarshal(segment, &s.Segment), json.Unmarshal(base, &h.Base)
		put(s, payload)
		h.Previous = put(Header{Name: PartName(chain, id, 1), Series: "s"}, payload)
		put(h, nil)
		if err := readAll(t, a, payload); err != nil && !Unusable(err) {
			t.Fatal(err)
		}
	})
}

// readAll reads every span, and checks that what is accepted is what its header says.
func readAll(t *testing.T, a Archive, database []byte) error {
	chains, err := a.Chains(t.Context())
	if err != nil || len(chains) == 0 || len(chains[0].Spans) == 0 {
		return err
	}
	span := chains[0].Spans[0]
	var read bytes.Buffer
	if err := a.ReadBase(t.Context(), span.Bases[0], &read); err == nil && !bytes.Equal(read.Bytes(), database) {
		return fmt.Errorf("the base holds %q", read.Bytes())
	}
	for batch, err := range a.Segments(t.Context(), span.Bases[0], span.Last) {
		if err != nil {
			return err
		}
		last := uint64(span.From.Index)
		for e := range batch.Entries() {
			if last++; e.GetIndex() != last {
				return fmt.Errorf("entry %d where %d is due", e.GetIndex(), last)
			}
		}
		if last != uint64(max(span.From.Index, batch.Segment.Last)) {
			return fmt.Errorf("the entries of %+v end at %d", batch.Segment, last)
		}
	}
	return nil
}
