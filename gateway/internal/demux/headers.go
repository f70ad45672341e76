package demux

import (
	"encoding/binary"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

// Constants of HPACK (RFC 7541, sections 5.1, 6.2.2 and 6.3) and of the HEADERS frame (RFC 9113, section 6.2).
const (
	tableBytes    = 4 << 10
	lengthPrefix  = 1<<7 - 1
	literalField  = 0x00
	emptyTable    = 0x20
	priorityBytes = 5
)

// fieldsKept is the most fields for which a decoder keeps space between headers.
const fieldsKept = 32

// decoder follows the HPACK table of one sender. It must see all of that sender's headers, in order.
type decoder struct {
	bounded bool // the sender is the client
	hpack   *hpack.Decoder
	fields  []hpack.HeaderField // of the last header
	bytes   int                 // their size
}

func (d *decoder) decode(f frame) error {
	if d.hpack == nil {
		d.hpack = hpack.NewDecoder(tableBytes, d.emit)
	}
	d.fields, d.bytes = d.fields[:0], 0
	if cap(d.fields) > fieldsKept {
		d.fields = nil
	}
	fragment, padding := f.payload(), 0
	if f.has(http2.FlagHeadersPadded) && len(fragment) > 0 {
		fragment, padding = fragment[1:], int(fragment[0])
	}
	start, end := 0, len(fragment)-padding
	if f.has(http2.FlagHeadersPriority) {
		start = priorityBytes
	}
	if start > end {
		return errMalformed
	}
	for fragment = fragment[start:end]; ; fragment = f.payload() {
		if _, err := d.hpack.Write(fragment); err != nil {
			return err
		}
		if d.tooLarge() {
			return errTooLarge
		}
		f = f[frameHeaderBytes+f.length():]
		if len(f) == 0 {
			return d.hpack.Close()
		}
	}
}

func (d *decoder) emit(field hpack.HeaderField) {
	d.bytes += int(field.Size())
	if !d.tooLarge() {
		d.fields = append(d.fields, field)
	}
}

func (d *decoder) tooLarge() bool { return d.bounded && d.bytes > headerBytesMax }

// addHeaders adds the frames of a header with the stream and the end of original. It begins by emptying the receiver's
// table, which also satisfies a receiver that has lowered the table's size and expects to hear of it.
func (b *buffer) addHeaders(original frame, fields []hpack.HeaderField) {
	block := append(make([]byte, 0, 1<<10), emptyTable)
	for _, field := range fields {
		block = appendString(appendString(append(block, literalField), field.Name), field.Value)
	}
	kind, flags := http2.FrameHeaders, http2.Flags(0)
	if original.endsStream() {
		flags = http2.FlagHeadersEndStream
	}
	for len(block) > FrameBytesMax {
		b.addFrame(kind, flags, original.stream(), block[:FrameBytesMax])
		kind, flags, block = http2.FrameContinuation, 0, block[FrameBytesMax:]
	}
	b.addFrame(kind, flags|http2.FlagHeadersEndHeaders, original.stream(), block)
}

func appendString(to []byte, s string) []byte {
	if len(s) < lengthPrefix {
		return append(append(to, byte(len(s))), s...)
	}
	return append(binary.AppendUvarint(append(to, lengthPrefix), uint64(len(s)-lengthPrefix)), s...)
}
