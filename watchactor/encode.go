package watchactor

import (
	"encoding/binary"
	"iter"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"

	"troupe/actors"
	"troupe/proto"
)

// Field tags of the two messages a watcher's events are made of (etcdserverpb/rpc.proto, mvccpb/kv.proto).
const (
	tagResponseEvents = 11<<3 | 2
	tagEventKind      = 1 << 3 // a varint's wire type is 0
	tagEventKeyValue  = 2<<3 | 2
	tagEventPrevious  = 3<<3 | 2
)

// run is a run of whole revisions of one range, encoded once for one variant and shared by every watcher that gets
// them. It is immutable once made. pieces, laid end to end, are `events` fields of a WatchResponse, tags included.
type run struct {
	pieces [][]byte
	bytes  int
	marks  []eventMark
	first  proto.Revision
	last   proto.Revision
	// revisions counts those that have events.
	revisions int
}

// entry describes the run to a ring.
func (r *run) entry() actors.Entry[*run] {
	return actors.Entry[*run]{
		Value: r, First: int64(r.first), Last: int64(r.last), Bytes: int64(r.bytes + frameBytes), Items: int64(len(r.marks)),
		Overhead: r.overhead(),
	}
}

// overhead estimates the heap that the run's slices keep alive beyond its encoded bytes. For small events that is as
// much again.
func (r *run) overhead() int64 {
	bytes := allocated(cap(r.marks)*markBytes) + cap(r.pieces)*sliceBytes
	for _, p := range r.pieces {
		bytes += allocated(len(p)) - len(p)
	}
	return int64(bytes)
}

// allocated estimates what Go's allocator takes for an object: whole pages for a large one, and otherwise a size class,
// which is up to about an eighth larger.
func allocated(bytes int) int {
	const smallMax, page = 32 << 10, 8 << 10
	if bytes > smallMax {
		return (bytes + page - 1) / page * page
	}
	return bytes + bytes/8
}

// eventMark ends one event: its revision and where it ends, in bytes from the start of the run.
type eventMark struct {
	revision proto.Revision
	end      int
}

// previousOf finds the encoded previous value of an event, nil when there is none or it is gone.
type previousOf func(e *proto.Event) []byte

// previousAfter finds previous values as a read of the revision before the event would: they are absent once that
// revision is compacted, even if the value is still in memory.
func previousAfter(compacted proto.Revision, history Revisions, events []proto.Event) previousOf {
	announced := false
	return func(e *proto.Event) []byte {
		if e.Version.Main-1 < compacted {
			return nil
		}
		if e.PreviousKeyValue != nil {
			return e.PreviousKeyValue
		}
		if !announced {
			history.Prefetch(missingPrevious(events))
			announced = true
		}
		if kv, ok := history.Value(e.Previous); ok {
			return kv
		}
		return nil
	}
}

// missingPrevious lists the previous versions whose values the events do not carry.
func missingPrevious(events []proto.Event) iter.Seq[proto.Version] {
	return func(yield func(proto.Version) bool) {
		for i := range events {
			if e := &events[i]; e.PreviousKeyValue == nil && e.Previous != (proto.Version{}) && !yield(e.Previous) {
				return
			}
		}
	}
}

// encodeRun encodes the events that the variant keeps, up to the revision that reaches bytesMax; nil when none is left.
func encodeRun(events []proto.Event, v variant, previous previousOf, bytesMax int) *run {
	e := encoder{variant: v}
	e.measure(events, previous, bytesMax)
	if len(e.parts) == 0 {
		return nil
	}
	return e.encode()
}

// encoder works in two passes, so that the copied bytes get one buffer of exactly their size: a buffer that grew would
// leave earlier pieces pointing at the old one.
type encoder struct {
	variant variant
	parts   []eventParts
	copied  int
	spliced int
}

type eventParts struct {
	event    *proto.Event
	previous []byte
	body     int // encoded length of the Event message
}

func (e *encoder) measure(events []proto.Event, previous previousOf, bytesMax int) {
	e.parts = make([]eventParts, 0, len(events))
	for i := range events {
		ev := &events[i]
		if e.copied+e.spliced >= bytesMax && ev.Version.Main > events[i-1].Version.Main {
			break
		}
		if !e.variant.passes(ev) {
			continue
		}
		p := eventParts{event: ev, body: fieldBytes(len(ev.KeyValue))}
		if ev.Kind != proto.EventPut {
			p.body += 2
		}
		if e.variant&variantPrevious != 0 && !ev.Created && ev.Previous != (proto.Version{}) {
			if p.previous = previous(ev); p.previous != nil {
				p.body += fieldBytes(len(p.previous))
			}
		}
		spliced := splicedBytes(ev.KeyValue) + splicedBytes(p.previous)
		e.spliced += spliced
		e.copied += fieldBytes(p.body) - spliced
		e.parts = append(e.parts, p)
	}
}

func (e *encoder) encode() *run {
	r := &run{bytes: e.copied + e.spliced, marks: make([]eventMark, 0, len(e.parts))}
	b := splicer{buffer: make([]byte, 0, e.copied)}
	for i := range e.parts {
		p := &e.parts[i]
		b.number(tagResponseEvents)
		b.number(uint64(p.body))
		if p.event.Kind != proto.EventPut {
			b.number(tagEventKind)
			b.number(uint64(p.event.Kind))
		}
		b.field(tagEventKeyValue, p.event.KeyValue)
		if p.previous != nil {
			b.field(tagEventPrevious, p.previous)
		}
		if i == 0 || r.marks[i-1].revision != p.event.Version.Main {
			r.revisions++
		}
		r.marks = append(r.marks, eventMark{p.event.Version.Main, b.total()})
	}
	b.finishPiece()
	r.pieces = b.pieces
	r.first, r.last = r.marks[0].revision, r.marks[len(r.marks)-1].revision
	if b.total() != r.bytes {
		actors.Must(false, "an event run was measured at %d bytes and encoded into %d", r.bytes, b.total())
	}
	return r
}

// fieldBytes is the size of a length-delimited field with a one-byte tag.
func fieldBytes(n int) int { return 1 + protowire.SizeBytes(n) }

// splicedBytes is how much of a stored value is referred to instead of copied.
func splicedBytes(stored []byte) int {
	if len(stored) >= spliceBytesMin {
		return len(stored)
	}
	return 0
}

// splicer builds a list of pieces from copied bytes and references to stored ones.
type splicer struct {
	pieces  [][]byte
	buffer  []byte
	cut     int // where the open piece starts in buffer
	spliced int
}

func (b *splicer) total() int { return len(b.buffer) + b.spliced }

func (b *splicer) number(v uint64) { b.buffer = binary.AppendUvarint(b.buffer, v) }

func (b *splicer) field(tag uint64, value []byte) {
	b.number(tag)
	b.number(uint64(len(value)))
	if splicedBytes(value) == 0 {
		b.buffer = append(b.buffer, value...)
		return
	}
	b.finishPiece()
	b.pieces = append(b.pieces, value)
	b.spliced += len(value)
}

func (b *splicer) finishPiece() {
	if n := len(b.buffer); n > b.cut {
		b.pieces = append(b.pieces, b.buffer[b.cut:n:n])
		b.cut = n
	}
}

// cut gives the bytes [from, to) of the run as pieces that share its memory.
func (r *run) cut(from, to int) [][]byte {
	if to-from == r.bytes {
		return slices.Clip(r.pieces)
	}
	var pieces [][]byte
	at := 0
	for _, p := range r.pieces {
		low, high := max(from-at, 0), min(to-at, len(p))
		if low < high {
			pieces = append(pieces, p[low:high:high])
		}
		if at += len(p); at >= to {
			break
		}
	}
	return pieces
}
