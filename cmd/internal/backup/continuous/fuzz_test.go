package continuous

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"testing"
	"time"

	"filippo.io/age"
	"go.etcd.io/raft/v3/raftpb"

	"troupe/cmd/internal/backup/objectstore/storetest"
)

const fuzzChain, fuzzBase = "c1-0001", "20260101T000000Z-aaaaaaaaaa"

// FuzzObject reads arbitrary bytes as an object, and as a payload whose checksum is right.
func FuzzObject(f *testing.F) {
	key, _ := age.GenerateX25519Identity()
	for _, b := range []*Builder{NewBuilder(nil), NewBuilder([]age.Recipient{key.Recipient()})} {
		_ = b.Add(Entry{&raftpb.Entry{Term: new(uint64(2)), Data: []byte("data")}, time.UnixMilli(1e12)})
		whole, _ := b.Seal(Header{Name: SegmentName(fuzzChain, 1), Segment: &Segment{Number: 1, Last: 1}})
		p := whole.Header.Payload
		f.Add(whole.Data, uint16(0), false)
		f.Add(whole.Data[len(whole.Data)-int(p.Bytes):], uint16(p.PlainBytes), p.Encrypted)
	}
	f.Fuzz(func(t *testing.T, data []byte, plainBytes uint16, encrypted bool) {
		p := Payload{Bytes: int64(len(data)), SHA256: checksum(data), PlainBytes: int64(plainBytes), Encrypted: encrypted}
		if h, stored, err := parseHeader(SegmentName(fuzzChain, 1), data); err == nil {
			p, data = h.Payload, stored
		}
		if plain, err := p.open(data, []age.Identity{key}); err == nil && int64(len(plain)) != p.PlainBytes {
			t.Fatalf("%d bytes for %+v", len(plain), p)
		}
	})
}

// FuzzReader stores a segment and a base with correct checksums around arbitrary content.
func FuzzReader(f *testing.F) {
	b := NewBuilder(nil)
	f.Add([]byte(`{"number":1,"after":0,"last":1}`), []byte(`{"parts":1,"bytes":5}`), []byte("\x02\x00\x02\x01x"))
	f.Add([]byte(`{"number":1,"last":1,"end":{"index":1}}`), []byte(`{"parts":2,"segment":1}`), []byte("x"))
	f.Fuzz(func(t *testing.T, segment, base, payload []byte) {
		a := Backup{Store: &storetest.Memory{}}
		put := func(h Header, plain []byte) string {
			if len(plain) > 0 {
				_, _ = b.Write(plain)
			}
			object, err := b.Seal(h)
			if err != nil {
				return "" // the header is too long
			}
			_ = a.Store.Create(t.Context(), h.Name, object.Data)
			return object.Header.Checksum
		}
		s := Header{Name: SegmentName(fuzzChain, 1), Series: "s"}
		h := Header{Name: BaseName(fuzzChain, fuzzBase), Series: "s"}
		_, _ = json.Unmarshal(segment, &s.Segment), json.Unmarshal(base, &h.Base)
		put(s, payload)
		h.Previous = put(Header{Name: PartName(fuzzChain, fuzzBase, 1), Series: "s"}, payload)
		put(h, nil)
		if err := readAll(t, a, payload); err != nil && !Unusable(err) {
			t.Fatal(err)
		}
	})
}

// FuzzHeaders judges the runs and histories of arbitrary segment headers, one on each line. They alternate between two
// series, and every chain has a base.
func FuzzHeaders(f *testing.F) {
	const at = `{"index":%d,"revision":%[1]d,"time":"2020-01-01T0%d:00:00Z"}`
	point := func(index, hour int) string { return fmt.Sprintf(at, index, hour) }
	f.Add([]byte(`{"last":1,"end":` + point(1, 1) + `,"final":true}
{"last":5,"end":` + point(5, 4) + `,"origin":{"kind":"restored","at":` + point(4, 3) + `,"twins":["0"]}}
{"last":3,"end":` + point(3, 0) + `,"run":{"first":2,"since":` + point(2, 0) + `,"step_ms":-9000}}
{"last":6,"end":` + point(6, 5) + `}
{"last":4,"end":` + point(4, 2) + `,"run":{"first":2,"since":` + point(2, 0) + `}}`))
	f.Fuzz(func(t *testing.T, lines []byte) {
		a := Backup{Store: &storetest.Memory{}}
		put := func(h Header) {
			if data, err := h.encode(); err == nil {
				_ = a.Store.Create(t.Context(), h.Name, data)
			}
		}
		for i, line := range bytes.SplitN(lines, []byte("\n"), 8) {
			chain, series, s := ChainName("c1", 1+i%2), fmt.Sprint(i%2), &Segment{}
			_ = json.Unmarshal(line, s)
			s.Number = uint64(1 + i/2)
			put(Header{Name: SegmentName(chain, s.Number), Series: series, Segment: s})
			if s.Number == 1 {
				put(Header{Name: PartName(chain, fuzzBase, 1), Series: series})
				put(Header{Name: BaseName(chain, fuzzBase), Series: series, Base: &Base{At: s.End, Parts: 1, Segment: 1}})
			}
		}
		if err := checkAll(t, a); err != nil {
			t.Fatal(err)
		}
	})
}

// checkAll checks that every chain is in one history, and that a time is located between moments around it.
func checkAll(t *testing.T, a Backup) error {
	chains, err := a.Chains(t.Context())
	if err != nil {
		return err
	}
	grouped := 0
	for _, h := range Timelines(chains) {
		grouped += len(h)
		if _, last, err := h.Latest(); err == nil && last.Fault != nil {
			return fmt.Errorf("the latest span ends at %w", last.Fault)
		}
		for _, c := range h {
			if err := a.ReadRuns(t.Context(), c, math.MaxInt); err != nil {
				return err
			}
			if err := checkTail(t, a, c.Name); err != nil {
				return err
			}
		}
		for _, run := range NewChronology(h, time.Unix(2e9, 0)) {
			at := run.From.Time.Add(run.To.Time.Sub(run.From.Time) / 2)
			if !run.Covers(at) {
				continue
			}
			if before, after, err := a.Around(t.Context(), run, at); err != nil || before.Time.After(at) ||
				after.Time.Before(at) {
				return fmt.Errorf("%v is not between %v and %v: %w", at, before, after, err)
			}
		}
	}
	if grouped != len(chains) {
		return fmt.Errorf("%d of %d chains are in a history", grouped, len(chains))
	}
	return nil
}

// checkTail checks that a chain does not end before any of its bases.
func checkTail(t *testing.T, a Backup, chain string) error {
	tail, err := a.Tail(t.Context(), chain)
	if err != nil || tail.Last() == nil {
		return err
	}
	for _, base := range tail.Bases {
		if end := tail.End(); end.Index < base.Base.At.Index {
			return fmt.Errorf("%s ends at %+v, before %s", chain, end, base.Name)
		}
	}
	return nil
}

// readAll reads every span, and checks that what is accepted is what its header says.
func readAll(t *testing.T, a Backup, database []byte) error {
	chains, err := a.Chains(t.Context())
	if err != nil || len(chains) == 0 || len(chains[0].Spans) == 0 {
		return err
	}
	span := chains[0].Spans[0]
	var read bytes.Buffer
	readErr := a.ReadBase(t.Context(), span.Bases[0], &read, func(_, _ int64) {})
	checkErr := a.CheckBase(t.Context(), span.Bases[0])
	if readErr == nil && (checkErr != nil || !bytes.Equal(read.Bytes(), database)) {
		return fmt.Errorf("the base holds %q, and its check says %q", read.Bytes(), fmt.Sprint(checkErr))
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
