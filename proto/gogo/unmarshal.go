// Package gogo decodes log entries and database records in the same way as etcd 3.5 and 3.6.
//
// Those releases decode with code that gogo/protobuf generates, whereas troupe and etcd 3.7 use Google's protobuf
// library. Each decoder accepts some input that the other rejects, and preserves that input when the message is encoded
// again:
//   - Only gogo accepts strings that are not UTF-8, unlimited nesting, and malformed unknown fields. An unknown field
//     is malformed if its number is 2^29 or more, its varint has more than 64 bits, or it is a group whose end tag has
//     a different number.
//   - Only Google's library accepts a known field with the wrong wire type, which it treats as an unknown field.
package gogo

import (
	"bytes"
	"fmt"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// library has the options for Google's decoder. It allows one level of nesting more than the default, because a raft
// entry wraps the client's request in another message.
var library = proto.UnmarshalOptions{RecursionLimit: protowire.DefaultRecursionLimit + 1}

// UnmarshalStored decodes a log entry or database record that any release of etcd or troupe has written. The strings in
// m may then contain invalid UTF-8.
//
// It tries Google's library first, which is faster, and which has decoded everything that troupe and etcd 3.7 have
// applied. If that fails, it falls back to Unmarshal. For data that a member has encoded and that both decoders accept,
// their results are the same.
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

// Unmarshal decodes data into m, and accepts and rejects exactly the same input as gogo/protobuf. It supports only the
// field types of etcd's entries and records. m does not refer to data afterwards.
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

// readField decodes the next field into o.message. If the field is a nested message, readField returns that message for
// the caller to decode.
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

// scalar converts the field to a value of the given kind. It returns false if the field's wire type does not match that
// kind.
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
