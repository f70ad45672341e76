package jsonapi

import (
	"bufio"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"io"
	"slices"

	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	protobuf "google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
)

// base64ChunkBytes is how much of a large value is base64-encoded at a time. It is a multiple of three, so that only
// the last chunk of a value is padded.
const base64ChunkBytes = 3 << 10

// chunkEncoder converts a large protobuf-encoded response to JSON incrementally. Its output is the same as that of
// format.Marshal, the package's reflection-based encoder.
//
// Decoding a whole response and then marshaling it takes up to eight times the size of the encoding, and a slow client
// would keep the JSON in memory for minutes. With chunkEncoder, a response takes only a few small buffers besides its
// encoding, which is freed as the client reads.
//
// chunkEncoder iterates over the fields of a large message. It writes each element of a repeated field, and each large
// field, immediately. It collects the remaining small fields and writes them in the order of their field numbers, which
// is their order in etcd's messages. The elements of a repeated field must not be interrupted by another repeated field
// or by a large field. No protobuf encoder produces such an order.
type chunkEncoder struct {
	from *mem.Reader
	to   *bufio.Writer
	// counter is set if only the length of the JSON is needed. The field to then writes into counter, and the length of
	// base64 text is computed without encoding it.
	counter *byteCounter
	scratch []byte
	// direct is the output buffer that is reused for directEncoder and for base64.
	direct []byte
	err    error // the first error
}

// object is the state of a large message that is being written.
type object struct {
	// collected has the small fields that are not written yet.
	collected protoreflect.Message
	// list is the field whose elements are being written, or nil.
	list protoreflect.FieldDescriptor
	// separator goes before the next field.
	separator string
}

// message writes the JSON for the message that is encoded in the next bytes of the input.
func (p *chunkEncoder) message(of protoreflect.MessageDescriptor, bytes int) {
	var whole []byte
	if bytes <= wholeBytesMax {
		whole = p.read(p.scratch[:0], bytes)
		if p.err != nil || p.writeDirect(of, whole) {
			return
		}
	}
	kind, err := protoregistry.GlobalTypes.FindMessageByName(of.FullName())
	if p.failed(err) {
		return
	}
	o := object{collected: kind.New()}
	if bytes <= wholeBytesMax {
		p.merge(o.collected, whole)
		p.write(p.marshal(o.collected))
		return
	}
	p.text("{")
	for end := p.from.Remaining() - bytes; p.from.Remaining() > end && p.err == nil; {
		p.field(&o)
	}
	p.writeCollected(&o, protowire.MaxValidNumber)
	p.text("}")
}

// writeDirect writes a small message with directEncoder. It returns false, and writes nothing, if directEncoder does
// not support the message.
func (p *chunkEncoder) writeDirect(of protoreflect.MessageDescriptor, encoded []byte) bool {
	l := layouts()[of]
	e := directEncoder{text: p.direct[:0], measuring: p.counter != nil}
	if l == nil || !e.message(l, encoded) {
		return false
	}
	p.direct = e.text
	p.write(e.text)
	if e.measuring {
		p.counter.add(e.omitted)
	}
	return true
}

// field reads the next field of the message o, and either writes or collects it.
func (p *chunkEncoder) field(o *object) {
	tag := p.varint()
	value := p.varint() // the value of a varint field, or else the field's length
	number, encoding := protowire.DecodeTag(tag)
	field := o.collected.Descriptor().Fields().ByNumber(number)
	head := protowire.AppendVarint(protowire.AppendVarint(p.scratch[:0], tag), value)
	switch {
	case encoding == protowire.VarintType:
		p.merge(o.collected, head)
	case encoding != protowire.BytesType || value > uint64(p.from.Remaining()):
		p.failed(fmt.Errorf("gateway: bad field %d in %s", number, o.collected.Descriptor().FullName()))
	case field != nil && field.Message() != nil && (field.IsList() || value > wholeBytesMax):
		p.beginValue(o, field)
		p.message(field.Message(), int(value))
	case field != nil && field.Kind() == protoreflect.BytesKind && (field.IsList() || value > wholeBytesMax):
		p.beginValue(o, field)
		p.base64(int64(value))
	default:
		p.merge(o.collected, p.read(head, int(value)))
	}
}

// beginValue writes what goes before a field's value, or before the next element of its list.
func (p *chunkEncoder) beginValue(o *object, field protoreflect.FieldDescriptor) {
	if o.list == field {
		p.text(",")
		return
	}
	p.writeCollected(o, field.Number())
	p.text(o.separator + `"` + field.TextName() + `":`)
	o.separator = ","
	if field.IsList() {
		o.list = field
		p.text("[")
	}
}

// writeCollected closes the current JSON array, if there is one. It then writes the collected fields whose numbers are
// less than before.
func (p *chunkEncoder) writeCollected(o *object, before protowire.Number) {
	if o.list != nil {
		o.list = nil
		p.text("]")
	}
	due := o.collected.New()
	o.collected.Range(func(field protoreflect.FieldDescriptor, value protoreflect.Value) bool {
		if field.Number() < before {
			due.Set(field, value)
			o.collected.Clear(field)
		}
		return true
	})
	text := p.marshal(due)
	if len(text) > len("{}") {
		p.text(o.separator)
		p.write(text[1 : len(text)-1])
		o.separator = ","
	}
}

func (p *chunkEncoder) base64(bytes int64) {
	if p.counter != nil {
		_, err := p.from.Discard(int(bytes))
		p.failed(err)
		p.counter.add(len(`""`) + base64.StdEncoding.EncodedLen(int(bytes)))
		return
	}
	p.text(`"`)
	for ; bytes > 0 && p.err == nil; bytes -= base64ChunkBytes {
		p.direct = base64.StdEncoding.AppendEncode(p.direct[:0], p.read(p.scratch[:0], int(min(bytes, base64ChunkBytes))))
		p.write(p.direct)
	}
	p.text(`"`)
}

func (p *chunkEncoder) varint() uint64 {
	value, err := binary.ReadUvarint(p.from)
	p.failed(err)
	return value
}

// read appends the next bytes to head. The result is valid until the next read.
func (p *chunkEncoder) read(head []byte, bytes int) []byte {
	p.scratch = slices.Grow(head, bytes)[:len(head)+bytes]
	_, err := io.ReadFull(p.from, p.scratch[len(head):])
	p.failed(err)
	return p.scratch
}

func (p *chunkEncoder) merge(into protoreflect.Message, encoded []byte) {
	p.failed(protobuf.UnmarshalOptions{Merge: true}.Unmarshal(encoded, into.Interface()))
}

func (p *chunkEncoder) marshal(m protoreflect.Message) []byte {
	text, err := format.Marshal(m.Interface())
	p.failed(err)
	return text
}

func (p *chunkEncoder) write(text []byte) {
	_, err := p.to.Write(text)
	p.failed(err)
}

func (p *chunkEncoder) text(text string) {
	_, err := p.to.WriteString(text)
	p.failed(err)
}

// failed records err if it is the first error, and reports whether any error has occurred.
func (p *chunkEncoder) failed(err error) bool {
	if p.err == nil {
		p.err = err
	}
	return p.err != nil
}

// flush writes the buffered output, and returns the first error.
func (p *chunkEncoder) flush() error {
	if p.err == nil {
		p.err = p.to.Flush()
	}
	return p.err
}
