// Package gogo reads log entries and database records as etcd 3.5 and 3.6 do.
//
// Those releases decode with code that gogo/protobuf generates. troupe and etcd 3.7 use Google's library. Each side
// accepts input that the other refuses, and keeps it when it encodes the message again:
//
//   - Only gogo accepts text that is not UTF-8, unlimited nesting, and malformed unknown fields: a field number of 2^29
//     or more, a varint with more than 64 bits, or a group that ends with another number.
//   - Only Google's library accepts a known field with the wrong wire type, which it treats as an unknown field.
package gogo

import (
	"bytes"
	"fmt"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// library allows one level more than the default, because an entry is one message deeper than its request.
var library = proto.UnmarshalOptions{RecursionLimit: protowire.DefaultRecursionLimit + 1}

// UnmarshalStored decodes what any release of etcd or troupe has committed or stored. Strings in m may not be UTF-8.
//
// Google's library goes first, because it is faster and has read everything that troupe and etcd 3.7 have applied.
// Where both decoders accept what a member has encoded, they agree.
func UnmarshalStored(data []byte, m proto.Message) error {
	if library.Unmarshal(data, m) == nil {
		return nil
	}
	return Unmarshal(data, m)
}

// openMessage is a message that is being decoded, with its unread bytes.
type openMessage struct {
	message protoreflect.Message
	unread  []byte
}

// Unmarshal accepts and refuses the same bytes as gogo does. It supports the field types of etcd's entries and records,
// and copies what it keeps of data.
func Unmarshal(data []byte, m proto.Message) error {
	proto.Reset(m)
	stack := []openMessage{{m.ProtoReflect(), data}} // no recursion, because the nesting has no limit
	for len(stack) > 0 {
		top := &stack[len(stack)-1]
		if len(top.unread) == 0 {
			stack = stack[:len(stack)-1]
			continue
		}
		nested, err := top.readField()
		if err != nil {
			return fmt.Errorf("cannot parse %s: %w", top.message.Descriptor().Name(), err)
		}
		if len(nested.unread) > 0 {
			stack = append(stack, nested)
		}
	}
	return nil
}

// readField stores the next field. If that is a message, it is returned unread.
func (o *openMessage) readField() (openMessage, error) {
	f, size := consumeField(o.unread)
	if size < 0 {
		return openMessage{}, errMalformed
	}
	encoded := o.unread[:size]
	o.unread = o.unread[size:]
	descriptor := o.message.Descriptor().Fields().ByNumber(f.number)
	if descriptor == nil {
		o.message.SetUnknown(append(o.message.GetUnknown(), encoded...))
		return openMessage{}, nil
	}
	if descriptor.Kind() == protoreflect.MessageKind && f.wireType == protowire.BytesType {
		return openMessage{nestedMessage(o.message, descriptor), f.bytes}, nil
	}
	value, ok := f.scalar(descriptor.Kind())
	switch {
	case !ok:
		return openMessage{}, fmt.Errorf("field %s has wire type %d", descriptor.Name(), f.wireType)
	case descriptor.IsList():
		o.message.Mutable(descriptor).List().Append(value)
	default:
		o.message.Set(descriptor, value)
	}
	return openMessage{}, nil
}

// nestedMessage returns the message to decode a field into. A second occurrence of a singular field is merged with the
// first, except in a oneof.
func nestedMessage(parent protoreflect.Message, descriptor protoreflect.FieldDescriptor) protoreflect.Message {
	if descriptor.IsList() {
		return parent.Mutable(descriptor).List().AppendMutable().Message()
	}
	if descriptor.ContainingOneof() != nil {
		parent.Clear(descriptor)
	}
	return parent.Mutable(descriptor).Message()
}

// scalar returns false if the field's wire type does not fit the kind.
func (f field) scalar(kind protoreflect.Kind) (protoreflect.Value, bool) {
	isVarint := f.wireType == protowire.VarintType
	isBytes := f.wireType == protowire.BytesType
	switch kind {
	case protoreflect.BoolKind:
		return protoreflect.ValueOfBool(f.varint != 0), isVarint
	case protoreflect.EnumKind:
		return protoreflect.ValueOfEnum(protoreflect.EnumNumber(f.varint)), isVarint
	case protoreflect.Int64Kind:
		return protoreflect.ValueOfInt64(int64(f.varint)), isVarint
	case protoreflect.Uint64Kind:
		return protoreflect.ValueOfUint64(f.varint), isVarint
	case protoreflect.StringKind:
		return protoreflect.ValueOfString(string(f.bytes)), isBytes
	case protoreflect.BytesKind:
		return protoreflect.ValueOfBytes(bytes.Clone(f.bytes)), isBytes
	default:
		return protoreflect.Value{}, false
	}
}
