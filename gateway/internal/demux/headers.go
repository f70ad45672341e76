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

// fieldsKept is the largest capacity of decoder.fields that is kept for reuse by the next header block.
const fieldsKept = 32

// decoder decodes the header blocks of one sender, and tracks that sender's HPACK table. It must see all of the
// sender's header blocks, in order.
type decoder struct {
	bounded bool // true if the sender is the client, whose headers have a size limit
	hpack   *hpack.Decoder
	fields  []hpack.HeaderField // the fields of the last header block
	bytes   int                 // the total size of those fields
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

// addHeaders encodes fields as literals in HEADERS and CONTINUATION frames, with the stream ID and the END_STREAM flag
// of original.
//
// The block begins with an update that sets the size of the receiver's HPACK table to 0. That also satisfies a receiver
// which has lowered the table size in its SETTINGS, and so expects such an update.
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
